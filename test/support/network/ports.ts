import { existsSync, readFileSync } from 'node:fs';
import { threadId } from 'node:worker_threads';

/** Below those that the kernel gives to whoever asks for any; a hundred for each thread. */
let last = 20_000 + (threadId % 100) * 100;

/**
 * For tests: a port that no socket has, found without opening one. One that `freePort` has just closed is still held by a program that
 * another thread is starting in that moment, once in a thousand times.
 */
export function unusedPort(): number {
  const sockets = ['tcp', 'udp'].flatMap((protocol) => [protocol, `${protocol}6`]).map(socketsOf);
  const isUsed = (port: number) => sockets.some((list) => list.includes(`:${port.toString(16).toUpperCase()} `));
  do last++;
  while (isUsed(last));
  return last;
}

function socketsOf(table: string): string {
  const file = `/proc/net/${table}`;
  return existsSync(file) ? readFileSync(file, 'utf8') : '';
}
