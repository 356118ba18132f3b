"""An event loop in a thread of its own, for callers that block."""

from __future__ import annotations

import asyncio
import os
import sys
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, Future
from typing import TypeVar

from coordsvc_client.errors import Closed

T = TypeVar("T")


class LoopThread:
    """An event loop in a thread of its own."""

    def __init__(self) -> None:
        self.loop: asyncio.AbstractEventLoop = asyncio.new_event_loop()
        self._process = os.getpid()
        self._submitting = threading.RLock()  # garbage may be collected within, and ask too
        self._stopped = False
        self._thread = threading.Thread(target=self._run, name="coordsvc-client", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        asyncio.set_event_loop(self.loop)
        while not self._run_until_stopped():
            pass
        left = asyncio.all_tasks(self.loop)  # other threads wait for them
        for task in left:
            task.cancel()
        self.loop.run_until_complete(asyncio.gather(*left, return_exceptions=True))

    def _run_until_stopped(self) -> bool:
        """Run the loop; False if a callback wanted to exit, which would end just this thread."""
        try:
            self.loop.run_forever()
        except (SystemExit, KeyboardInterrupt) as error:
            text = "a callback of the blocking client cannot end the program: tell the main thread"
            self.loop.call_exception_handler({"message": text, "exception": error})
            return self._stopped
        return True

    @property
    def is_gone(self) -> bool:
        """Whether the thread runs no more: in the child of a fork, or as the program ends.

        By then Python has stopped it, and still closes the generators that are left.
        """
        return os.getpid() != self._process or sys.is_finalizing()

    def refuse_hangs(self) -> None:
        """Raise RuntimeError where to wait for the thread would have no end."""
        if sys.is_finalizing():
            raise Closed("the program is ending")
        if self.is_gone:
            raise RuntimeError("this client was left in the parent process: connect after a fork")
        if threading.current_thread() is self._thread:
            raise RuntimeError("a callback runs in the client's own thread: it cannot wait for it")

    def call(self, coroutine: Coroutine[object, object, T]) -> T:
        """Run a coroutine over there; wait for it. An interruption here cancels it there.

        Raises:
            Closed: `stop` was called, before or meanwhile.
            RuntimeError: it is called over there, by a callback, or in the child of a fork.

        """
        try:
            self.refuse_hangs()
        except (RuntimeError, Closed):
            coroutine.close()
            raise
        future: Future[T] | None = None
        try:
            future = self._hand_over(coroutine)
            return future.result()
        except CancelledError:
            raise Closed("the client has been closed") from None
        except BaseException:
            if future is None or not future.done():  # None: it may be on its way all the same
                self.post(_cancel(coroutine))
            raise

    def _hand_over(self, coroutine: Coroutine[object, object, T]) -> Future[T]:
        with self._submitting:
            if self._stopped:
                coroutine.close()
                raise Closed("the client has been closed")
            return asyncio.run_coroutine_threadsafe(coroutine, self.loop)

    def take(
        self,
        get: Callable[[], Coroutine[object, object, T]],
        give_back: Callable[[T], Coroutine[object, object, object]],
    ) -> T:
        """Get something as `call` does; if that is interrupted just as it is had, give it back."""
        had: list[T] = []

        async def taking() -> T:
            had.append(await get())
            return had[0]

        async def giving_back() -> None:
            for each in had:
                await give_back(each)

        try:
            return self.call(taking())
        except BaseException:
            self.post(giving_back())
            raise

    def post(self, coroutine: Coroutine[object, object, object]) -> None:
        """Run a coroutine over there, behind all that was asked before; do not wait for it."""
        if not self.is_gone:  # there, a lock that was held when it was copied is never free
            with self._submitting:
                if not self._stopped:
                    asyncio.run_coroutine_threadsafe(coroutine, self.loop)
                    return
        coroutine.close()

    def finish(self, coroutine: Coroutine[object, object, object]) -> None:
        """Give something back over there: as `call`, but also where one cannot wait for it.

        What is garbage is ended in whatever thread finds it, the client's own too. The child of a
        fork has nothing to give back.
        """
        if self.is_gone or threading.current_thread() is self._thread:
            self.post(coroutine)
        else:
            self.call(coroutine)

    def stop(self) -> None:
        """End the loop and the thread, and whatever is still under way there."""
        with self._submitting:
            self._stopped = True
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()


async def _cancel(coroutine: Coroutine[object, object, object]) -> None:
    """Cancel the task of a coroutine, which by now has begun if it was handed over at all."""
    for task in asyncio.all_tasks():
        if task.get_coro() is coroutine:
            task.cancel()
            return
    coroutine.close()
