/** The entry point for the Raft thread, which must not load the rest of the node package. */

export { openRaftPeers } from './raft-peers.ts';
