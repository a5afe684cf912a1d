// Entry module of the process that holds the containers' API socket. Its only argument is the socket's directory.

import { statSync } from 'node:fs';
import { helperArguments, notifyReady } from '../../../os/index.ts';
import { createRelay, SOCKET_NAME, UPSTREAM_NAME } from './relay.ts';

/** A connection waits this long for a daemon that is restarting. */
const WAIT_MS = 30_000;
const CHECK_INTERVAL_MS = 1_000;

const [directory = ''] = helperArguments();
// Relative paths avoid the kernel's 107-byte limit for a socket address.
process.chdir(directory);
const inode = () => statSync(SOCKET_NAME, { throwIfNoEntry: false })?.ino;
const server = createRelay(UPSTREAM_NAME, WAIT_MS);
server.listen({ path: SOCKET_NAME, backlog: 4096 }, () => {
  // A failure to accept one connection, for example at the descriptor limit, must not close the socket.
  server.on('error', () => undefined);
  const own = inode();
  // Exit when the state directory has been deleted, because no daemon would stop this process.
  setInterval(() => inode() !== own && process.exit(0), CHECK_INTERVAL_MS);
  notifyReady();
});
