# SPDX-License-Identifier: Apache-2.0
"""Unthrottled I/O on one group, which follows its primary and keeps the model current.

The load sends batches of requests that do not overlap. After every reconnection it reads all volumes back, so a lost
write is noticed before it is overwritten, and requests without an answer are settled by what the read shows.
"""
import collections
import contextlib
import errno
import itertools
import threading
import time

from cluster import Failed, wait_for

from .client import FUA, NO_HOLE, PATIENCE_S, TRIM, WRITE, WRITE_ZEROES, Disconnected, Session, WaitsForSpace
from .model import copy_of, expect_equal

TAGS = itertools.count(1)
PIECE_BLOCKS = 256  # the server admits the part of a write in each MiB separately
COMMON_TAGS = {30: 0, 62: 1 << 62}  # some blocks are zeroes, and some repeat
SHAPES = ((1, 4), (1, 32), (3, 16), (16, 8), (256, 2))  # blocks per request, requests per batch


class Load:
    def __init__(self, run, group, rng):
        self.run, self.group, self.rng = run, group, rng
        self.lock = threading.Lock()
        self.thread, self.stopping = None, False
        self.unanswered, self.batch, self.history = {}, {}, None
        self.refusals, self.sessions = {}, collections.defaultdict(Session)

    def start(self):
        self.stopping = False
        self.thread = threading.Thread(target=self.run.guarded, args=(self._follow,), daemon=True)
        self.thread.start()

    def stop(self):
        """Afterwards the model is exact, and was compared with the primary."""
        self.stopping = True
        try:
            wait_for(f"I/O on {self.group.name}", PATIENCE_S, lambda: self.run.check() or not self.thread.is_alive())
        except Failed as e:
            raise Failed(f"{e} (last refusals: {self.refusals})") from e
        self.run.check()

    @contextlib.contextmanager
    def paused(self):
        self.stop()
        yield
        self.start()

    @contextlib.contextmanager
    def recorded(self):
        """Yields the current image and a list that receives every batch that may take effect from now on."""
        with self.lock:
            before, self.history = copy_of(self.group.image), [self.batch]
        yield before, self.history
        self.stop()
        self.history = None
        self.start()

    def _follow(self):
        for member in itertools.cycle(self.run.cluster.sites):
            if not self.group.image or self.run.over:
                return
            try:
                with contextlib.ExitStack() as stack:
                    path = self.run.cluster.path(member, "nbd")
                    clients = {v: stack.enter_context(contextlib.closing(
                        self.sessions[v].connect(path, f"{self.group.name}/{v}"))) for v in self.group.image}
                    self._verify(member, clients)
                    while not self.stopping:
                        self._write(clients)
                    self._verify(member, clients)
                    return
            except Disconnected as e:
                self.run.counts["waits for space that a client gave up"] += isinstance(e, WaitsForSpace)
                self.refusals[member] = str(e)
                time.sleep(0.02)

    def _settle(self, keys):
        with self.lock:
            for key in keys:
                self.group.image[key[0]][key[1]] = self.batch[key] = self.unanswered.pop(key)

    def _verify(self, member, clients):
        got = {volume: client.read_all() for volume, client in clients.items()}
        for client in clients.values():
            client.flush()
        self._settle([key for key, tag in self.unanswered.items() if got[key[0]][key[1]] == tag])
        self.unanswered.clear()
        self.batch = {}
        expect_equal(f"{self.group.name} at {member}", self.group.image, got)

    def _write(self, clients):
        rng = self.rng
        volume = rng.choice(sorted(clients))
        client, (count, depth) = clients[volume], rng.choice(SHAPES)
        # Most writes go to the first quarter, so that the rest holds old data.
        starts = range(0, max(client.blocks // (4 if rng.random() < 0.9 else 1), count) - count + 1, count)
        with self.lock:
            self.batch = {}
            if self.history is not None:
                self.history.append(self.batch)
        keys, commands, written, partial = {}, {}, [], False
        for first in rng.sample(starts, min(depth, len(starts))):
            command = commands[first] = rng.choices((WRITE, TRIM, WRITE_ZEROES), (30, 1, 1))[0]
            tags = [COMMON_TAGS.get(tag % 64, tag) for tag in itertools.islice(TAGS, count)] if command == WRITE else []
            keys[first] = [(volume, block) for block in range(first, first + count)]
            self.unanswered.update(zip(keys[first], tags or itertools.repeat(0)))
            flags = FUA if rng.random() < 0.1 else NO_HOLE if command == WRITE_ZEROES and rng.random() < 0.5 else 0
            client.send(command, first, count, tags, flags)
        for _ in keys:
            client.give_up_if_waiting(after_s=1)
            first, ok = client.reply(tolerated=errno.ENOSPC)
            if not ok and commands[first] != TRIM and not self.run.uses_enospc:
                raise Failed(f"{client.name}: a write got ENOSPC with default settings")
            self.run.counts["writes" if ok else "writes refused for space"] += 1
            if not ok and first // PIECE_BLOCKS != (first + count - 1) // PIECE_BLOCKS:
                partial = True
            elif not ok:
                for key in keys[first]:
                    del self.unanswered[key]
            elif self.group.needs_flush:
                written += keys[first]
            else:
                self._settle(keys[first])
        if written:
            client.flush()
            self._settle(written)
        if partial:
            self._verify("the primary", clients)
