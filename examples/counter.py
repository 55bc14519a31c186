import brood


def add(worker, amount):
    worker.state += amount
    return worker.state


brood.run(add, state=0)
