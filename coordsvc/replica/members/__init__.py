"""Who belongs to the cluster: changes of that, links, and who is to lead next."""
