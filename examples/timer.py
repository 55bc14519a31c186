"""A durable timer. A call with a number of seconds sets it."""

import time

import brood


def start(worker, seconds):
    worker.state = "waiting"
    worker.alarm = time.time() + seconds
    return worker.state


def expire(worker):
    worker.state = "expired"


brood.run(start, on_alarm=expire)
