import { once } from 'node:events';
import { createServer } from 'node:net';

/** Returns ports below the range of outgoing connections, which could otherwise take them. */
export async function freePorts(count: number): Promise<number[]> {
  const found: number[] = [];
  for (let candidate = 20_000 + (process.pid % 500) * 10; found.length < count; candidate++) {
    const server = createServer().listen(candidate, '::');
    const [listening] = await Promise.allSettled([once(server, 'listening')]);
    if (listening.status === 'rejected') continue;
    found.push(candidate);
    await once(server.close(), 'close');
  }
  return found;
}
