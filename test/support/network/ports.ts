import { existsSync, readFileSync } from 'node:fs';
import { threadId } from 'node:worker_threads';

/** Each thread gets 100 ports below the kernel's ephemeral port range. */
let lastPort = 20_000 + (threadId % 100) * 100;

/**
 * Finds an unused port without opening a socket. `freePort` is flaky in tests: about once in a thousand calls, a child
 * process that another thread is spawning still has the closed socket open.
 */
export function unusedPort(): number {
  const sockets = ['tcp', 'udp'].flatMap((protocol) => [protocol, `${protocol}6`]).map(readSocketTable);
  const isUsed = (port: number) => sockets.some((list) => list.includes(`:${port.toString(16).toUpperCase()} `));
  do lastPort++;
  while (isUsed(lastPort));
  return lastPort;
}

function readSocketTable(table: string): string {
  const file = `/proc/net/${table}`;
  return existsSync(file) ? readFileSync(file, 'utf8') : '';
}
