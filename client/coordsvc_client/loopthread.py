"""An event loop in a thread of its own, for callers that block."""

from __future__ import annotations

import asyncio
import os
import sys
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import Generic, TypeVar

from coordsvc_client.errors import Closed

T = TypeVar("T")


class _Outcome(Generic[T]):
    """What becomes of a coroutine, for another thread to wait for.

    Not a `concurrent.futures.Future`: a `KeyboardInterrupt` can leave the lock of that held, and
    then the loop hangs for ever when it has the answer.
    """

    def __init__(self) -> None:
        self._task: asyncio.Task[T] | None = None
        self._results: list[T] = []
        self._error: BaseException | None = None
        self._ended = threading.Lock()
        self._ended.acquire()

    def begin(self, coroutine: Coroutine[object, object, T]) -> None:
        """Run it; to be called in the loop."""
        self._task = asyncio.create_task(coroutine)
        self._task.add_done_callback(self._end)

    def _end(self, task: asyncio.Task[T]) -> None:
        self._task = None  # to be freed here: that runs code which would swallow an interruption
        self._error = Closed("the client has been closed") if task.cancelled() else task.exception()
        if self._error is None:
            self._results.append(task.result())
        self._ended.release()

    def wait(self) -> None:
        """Return when it has ended."""
        self._ended.acquire()

    def result(self) -> T:
        """Return or raise what it did."""
        if self._error is None:
            return self._results[0]
        try:
            raise self._error
        finally:
            self._error = None  # its traceback holds this, and all that the caller has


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
        try:
            outcome = self._hand_over(coroutine)
            outcome.wait()
        except BaseException:
            self.post(_cancel(coroutine))
            raise
        return outcome.result()

    def _hand_over(self, coroutine: Coroutine[object, object, T]) -> _Outcome[T]:
        outcome: _Outcome[T] = _Outcome()
        with self._submitting:
            if self._stopped:
                coroutine.close()
                raise Closed("the client has been closed")
            self.loop.call_soon_threadsafe(outcome.begin, coroutine)
        return outcome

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

    def each(self, items: AsyncIterator[T]) -> Iterator[T]:
        """Yield what comes over there."""

        async def step() -> T:
            return await anext(items)

        try:
            while True:
                try:
                    yield self.call(step())
                except StopAsyncIteration:
                    return
        finally:
            close = getattr(items, "aclose", None)
            if close is not None:
                self.post(close())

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
