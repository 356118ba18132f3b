"""An event loop in a thread of its own, for callers that block."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Generator, Iterator
from functools import partial
from typing import Final, Generic, Protocol, TypeVar

from coordsvc_client.errors import Closed
from coordsvc_client.greenlets import are_threads_greenlets, end_run, new_loop, raise_in_main
from coordsvc_client.precedence import TURNS_MAX

T = TypeVar("T")
TORN_S: Final = 1.0
"""So long a loop may take to wind up in whose midst something was raised: a task may be lost."""


class _GivenUp(SystemExit):
    """Ends the winding up; asyncio lets only such errors out of its loop."""


def _give_up() -> None:
    raise _GivenUp


class _Open(Protocol):
    """An outcome of whatever type that has not ended."""

    def begin(self) -> None: ...

    def refuse(self) -> None: ...


class _Outcome(Generic[T]):
    """What becomes of a coroutine, for another thread to wait for.

    Not a `concurrent.futures.Future`: a `KeyboardInterrupt` can leave the lock of that held, and
    then the loop hangs for ever when it has the answer.
    """

    def __init__(self, coroutine: Coroutine[object, object, T], among: set[_Open]) -> None:
        self._coroutine = coroutine
        self._among = among
        self._task: asyncio.Task[T] | None = None
        self._results: list[T] = []
        self._error: BaseException | None = None
        self._ended = threading.Lock()
        self._ended.acquire()
        among.add(self)

    def begin(self) -> None:
        """Run it; to be called in the loop."""
        self._task = asyncio.Task(self._coroutine)  # wrapped by a tracer, `_cancel` would miss it
        self._task.add_done_callback(self._end)

    def refuse(self) -> None:
        """End it before it has begun; any thread may, and only the first does."""
        try:
            self._among.remove(self)
        except KeyError:
            return
        with contextlib.suppress(RuntimeError):  # one that has begun may want the closed loop
            self._coroutine.close()
        self._error = Closed("the client has been closed")
        self._ended.release()

    def _end(self, task: asyncio.Task[T]) -> None:
        self._task = None  # to be freed here: that runs code which would swallow an interruption
        self._error = Closed("the client has been closed") if task.cancelled() else task.exception()
        if self._error is None:
            self._results.append(task.result())
        self._among.discard(self)  # last: if this is cut short, it is refused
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
    """An event loop in a thread of its own.

    Callers share no lock: a signal's handler may run anywhere, and wait for another caller.
    """

    def __init__(self) -> None:
        self.loop: asyncio.AbstractEventLoop = new_loop()
        self._is_greenlet = are_threads_greenlets()
        if self._is_greenlet:
            self.loop.set_exception_handler(self._see_error)
        self._process = os.getpid()
        self._open: set[_Open] = set()
        self._stopped = self._is_winding_up = False
        self.last: Callable[[], Coroutine[object, object, object]] | None = None
        """Is run after `stop`, before what is still under way is cancelled."""
        self._thread = threading.Thread(target=self._run, name="coordsvc-client", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        asyncio.set_event_loop(self.loop)
        try:
            while not self._run_until_stopped():
                pass
            self._is_winding_up = True  # also if a callback that wanted to exit was the last
            with contextlib.suppress(_GivenUp):
                self.loop.run_until_complete(self._wind_up())
        except (SystemExit, KeyboardInterrupt) as error:
            if not self._is_greenlet:
                raise
            raise_in_main(error)
        finally:
            self._stopped = True  # also if the loop has failed
            try:
                self.loop.close()
            finally:  # a selector that is torn may not even close
                for outcome in self._open.copy():  # who comes later sees `_stopped`
                    outcome.refuse()

    async def _wind_up(self) -> None:
        try:
            if self.last is not None:
                await self.last()
                for _ in range(TURNS_MAX):  # who was told of the end says so itself
                    await asyncio.sleep(0)
        finally:
            left = asyncio.all_tasks() - {asyncio.current_task()}  # other threads wait for them
            for task in left:
                task.cancel()
            await asyncio.gather(*left, return_exceptions=True)

    def _run_until_stopped(self) -> bool:
        """Run the loop; False if a callback wanted to exit, which would end just this thread."""
        try:
            self.loop.run_forever()
        except BaseException as error:
            is_exit = isinstance(error, SystemExit | KeyboardInterrupt)
            text = "a callback of the blocking client cannot end the program: tell the main thread"
            if self._is_greenlet:  # it may be a signal's, and to go on would miss what is half read
                text = "an exception was raised in the midst of the blocking client: it is closed"
                end_run(self.loop)
                self._tear()
                if is_exit:
                    raise_in_main(error)
            elif not is_exit:
                raise
            self.loop.call_exception_handler({"message": text, "exception": error})
            return self._stopped
        return True

    def _see_error(self, loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
        """Close if a step of the loop was cut short: a timer or a task may be lost with it."""
        if "handle" in context or "protocol" in context:  # not so of a listener's own error
            self._tear()
            self._leave()
        loop.default_exception_handler(context)

    def _tear(self) -> None:
        self._stopped = True
        self.loop.call_later(TORN_S, _give_up)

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
        outcome = _Outcome(coroutine, self._open)  # before the look at `_stopped`
        if self._stopped:
            outcome.refuse()
        else:
            self._call_soon(partial(self._begin, outcome))
        return outcome

    def _call_soon(self, callback: Callable[[], None]) -> None:
        with contextlib.suppress(RuntimeError):  # it was closed meanwhile, and has refused them all
            self.loop.call_soon_threadsafe(callback)

    def _begin(self, outcome: _Open) -> None:
        if not self._is_winding_up:
            outcome.begin()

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

    def each(self, items: AsyncIterator[T]) -> Generator[T, None, None]:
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

    def each_of(
        self,
        batches: AsyncIterator[list[T]],
        due: Callable[[], Coroutine[object, object, None] | None],
    ) -> Iterator[T]:
        """Yield what comes over there in batches: a way there and back costs more than ten items.

        It ends as `each` does, also in the middle of a batch. `due` is asked before each item, and
        what it returns is run over there first.
        """
        with contextlib.closing(self.each(batches)) as fetched:
            for batch in fetched:
                for item in batch:
                    self.refuse_hangs()
                    if self._stopped:
                        raise Closed("the client has been closed")
                    if (first := due()) is not None:
                        self.call(first)
                    yield item

    def post(self, coroutine: Coroutine[object, object, object]) -> None:
        """Run a coroutine over there, behind all that was asked before; do not wait for it."""
        if self.is_gone:
            coroutine.close()
        else:
            self._hand_over(coroutine)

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
        self._stopped = True
        self._call_soon(self._leave)
        self._thread.join()

    def _leave(self) -> None:
        if not self._is_winding_up:  # with uvloop a second `stop` would end the winding up
            self._is_winding_up = True
            self.loop.stop()


async def _cancel(coroutine: Coroutine[object, object, object]) -> None:
    """Cancel the task of a coroutine, which by now has begun if it was handed over at all."""
    for task in asyncio.all_tasks():
        if task.get_coro() is coroutine:
            task.cancel()
            return
    coroutine.close()
