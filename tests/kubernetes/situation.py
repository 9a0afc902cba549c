"""Runs one situation, as the first process of new namespaces: `situation.py RINGSLOT NAME`. run.py starts this."""

import os
import signal
import sys
import threading
import traceback
from pathlib import Path
from types import FrameType

from catalog import SITUATIONS
from release import Release
from sandbox import main

# This ends a situation that hangs, and shows where. None comes near it, even on a busy machine.
LIMIT_S = 900


def test(program: Path) -> None:
    def on_failure(failure: threading.ExceptHookArgs) -> None:
        traceback.print_exception(failure.exc_value)
        os.kill(os.getpid(), signal.SIGUSR1)

    def fail(_number: int, _frame: FrameType | None) -> None:
        raise AssertionError("a thread of the stand-ins or of the client has failed")

    def give_up(_number: int, _frame: FrameType | None) -> None:
        raise AssertionError(f"the situation has not ended within {LIMIT_S} s")

    signal.signal(signal.SIGALRM, give_up)
    signal.alarm(LIMIT_S)
    threading.excepthook = on_failure
    signal.signal(signal.SIGUSR1, fail)
    release = Release(program)
    try:
        SITUATIONS[sys.argv[2]](release)
    except BaseException:
        for pod in release.kubelet.pods.values():
            print(
                pod.name, pod.host, pod.network.ip, pod.state, "terminating" * pod.is_terminating, pod.readiness.output
            )
        raise


if __name__ == "__main__":
    main(test)
