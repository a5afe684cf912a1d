// Entry point of a manager's Raft thread. It connects the thread to the system clock, metrics and peer authorization.

import { openRaftPeers } from '../node/identity/index.ts';
import { reclaimMemory, systemClock } from '../os/index.ts';
import { runRaftThread } from '../replication/index.ts';
import { SyncMonitor } from './metrics/sync-monitor.ts';
import { systemRandom, wallClock } from './system.ts';

const environment = { clock: systemClock(), wall: wallClock, random: systemRandom };
reclaimMemory(environment.clock);

// A rejection is deliberately left unhandled. It terminates the thread, and the daemon then exits.
void runRaftThread({
  ...environment,
  openPeers: (options) => openRaftPeers(environment, options),
  syncStopwatch: (memory) => new SyncMonitor(memory).time,
});
