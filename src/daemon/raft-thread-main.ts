// Entry point of a manager's Raft thread. It connects the thread to the system clock, metrics and peer authorization.

import { openRaftPeers } from '../node/identity/index.ts';
import { runLogThread } from '../replication/index.ts';
import { SyncWatch } from './metrics/sync-watch.ts';
import { systemClock, systemRandom, wallClock } from './system.ts';

const environment = { clock: systemClock(), wall: wallClock, random: systemRandom };

// A rejection is not handled on purpose: it ends the thread, and the daemon exits.
void runLogThread({
  ...environment,
  openPeers: (options) => openRaftPeers(environment, options),
  syncStopwatch: (memory) => new SyncWatch(memory).time,
});
