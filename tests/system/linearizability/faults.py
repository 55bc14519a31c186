"""Faults chosen by a seed: one at a time, each healed again, with a pause between them."""

import signal
import threading
import time

from tests.system.linearizability.servers import SERVERS


class Faults(threading.Thread):
    """`leader()` tells the number of the server that leads, or None; `note(text)` keeps what was
    done."""

    def __init__(self, cluster, order, leader, note):
        super().__init__(daemon=True)
        self.cluster, self.order, self.find_leader, self.note = cluster, order, leader, note
        self.ending = threading.Event()
        self.counts = {}
        self.error = None
        self.faults = [
            self.kill_leader,
            self.kill_leader,
            self.stop_leader,
            self.stop_leader,
            self.kill_follower,
            self.stop_follower,
            self.end_leader,
            self.kill_all,
            self.hand_over,
        ]
        if cluster.can_cut:
            self.faults += [
                self.cut_leader_off,
                self.cut_leader_off,
                self.silence_leader,
                self.deafen_leader,
                self.cut_two_followers,
            ]

    def run(self):
        # Even a short run includes the faults that are hardest on a leader.
        deck = self.order.sample([self.stop_leader, self.stop_leader, self.kill_leader], 3)
        try:
            while not self.ending.wait(self.order.uniform(0.5, 2.0)):
                deck = deck or self.order.sample(self.faults, len(self.faults))
                fault = deck.pop()
                self.counts[fault.__name__] = self.counts.get(fault.__name__, 0) + 1
                fault()
        except Exception as error:  # any error fails the run
            self.error = error

    def finish(self):
        self.ending.set()
        self.join(60)
        if self.error is not None:
            raise self.error

    def leader(self):
        return self.find_leader() or self.order.choice(SERVERS)

    def followers(self, leader):
        others = [number for number in SERVERS if number != leader]
        self.order.shuffle(others)
        return others

    def pause(self, least, most):
        self.ending.wait(self.order.uniform(least, most))

    # ------------------------------------------------------------ processes

    def kill_and_start(self, numbers, signal_number=signal.SIGKILL):
        self.note(f"{signal_number.name} to {numbers}")
        for number in numbers:
            self.cluster.server(number).end(signal_number)
        self.pause(0.1, 1.5)
        for number in numbers:
            self.cluster.server(number).start()
        for number in numbers:
            time.sleep(0.1)  # long enough for a server that refuses its directory to end
            self.cluster.server(number).expect_alive()
        self.note(f"{numbers} started again")

    def kill_leader(self):
        self.kill_and_start([self.leader()])

    def end_leader(self):
        self.kill_and_start([self.leader()], signal.SIGTERM)

    def kill_follower(self):
        self.kill_and_start(self.followers(self.leader())[:1])

    def kill_all(self):
        self.kill_and_start(list(SERVERS))

    def stop_for_a_while(self, number):
        server = self.cluster.server(number)
        self.note(f"SIGSTOP to {number}")
        server.freeze()
        self.pause(0.3, 3.0)
        server.thaw()
        self.note(f"SIGCONT to {number}")

    def stop_leader(self):
        self.stop_for_a_while(self.leader())

    def stop_follower(self):
        self.stop_for_a_while(self.followers(self.leader())[0])

    def hand_over(self):
        leader = self.leader()
        self.note(f"{leader} is asked to hand leadership over")
        self.cluster.server(leader).api("POST", "/v1/cluster/transfer")

    # ------------------------------------------------------------ partitions

    def cut_for_a_while(self, pairs, most=4.0):
        self.note("cut " + ", ".join(f"{source} to {target}" for source, target in pairs))
        for source, target in pairs:
            self.cluster.cut(source, target)
        self.pause(0.5, most)
        self.cluster.heal()
        self.note("healed")

    def cut_leader_off(self):
        leader = self.leader()
        others = self.followers(leader)
        self.cut_for_a_while(
            [(leader, other) for other in others] + [(other, leader) for other in others]
        )

    def silence_leader(self):
        leader = self.leader()
        self.cut_for_a_while([(leader, other) for other in self.followers(leader)])

    def deafen_leader(self):
        leader = self.leader()
        self.cut_for_a_while([(other, leader) for other in self.followers(leader)])

    def cut_two_followers(self):
        one, other = self.followers(self.leader())
        self.cut_for_a_while([(one, other), (other, one)])
