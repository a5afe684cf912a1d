import type { IncomingMessage } from 'node:http';
import type { Dimension } from '../dimension.ts';
import type { SweepNode } from '../node.ts';
import { containersOf, range, startService } from '../services.ts';

/** A line has 80 bytes, and the API adds a header of 8 bytes. */
const LINE = 'x'.repeat(79);
const FRAME_BYTES = 88;
const BURST_LINES = 20_000;
const TRICKLE_LINES = 100;
/** On SIGUSR1 the container writes a burst of lines. On SIGUSR2 it writes single lines, 20 ms apart. */
const SCRIPT = `
  trap 'yes ${LINE} | head -n ${BURST_LINES}' USR1
  trap 'for i in $(seq ${TRICKLE_LINES}); do echo ${LINE}; usleep 20000; done' USR2
  sleep 86400 &
  echo ready
  while :; do wait; done`;

/** A client that follows the service's log and counts the bytes. */
class Follower {
  readonly response: IncomingMessage;
  bytes = 0;

  constructor(response: IncomingMessage) {
    this.response = response;
    response.on('data', (chunk: Buffer) => {
      this.bytes += chunk.length;
    });
  }
}

/** Returns the CPU time to deliver 1,000 lines to one follower. */
async function deliver(node: SweepNode, followers: readonly Follower[], signal: string, lines: number) {
  const [container] = await containersOf(node, 'talker');
  for (const follower of followers) follower.bytes = 0;
  const cpuMs = await node.measure(async () => {
    await node.client.call('POST', `/containers/${container}/kill?signal=${signal}`);
    await node.waitFor('all lines have arrived', () => followers.every(({ bytes }) => bytes >= lines * FRAME_BYTES));
  });
  return (cpuMs * 1000) / (lines * followers.length);
}

export const followers: Dimension = {
  name: 'followers',
  title: 'Followers of one service log',
  sizes: [5, 20, 100],
  quickSizes: [2, 20],
  async *run(node, sizes) {
    await startService(node, { name: 'talker', replicas: 1, container: { Command: ['sh', '-c', SCRIPT] } });
    const open: Follower[] = [];
    try {
      for (const size of sizes) {
        const isFirst = open.length === 0;
        for (const _ of range(open.length, size))
          open.push(new Follower(await node.stream('/services/talker/logs?stdout=1&follow=1&tail=1')));
        // The last line shows that the script has set its traps and that the follower is reading.
        await node.waitFor('all followers are connected', () => open.every(({ bytes }) => bytes > 0));
        if (isFirst) await deliver(node, open, 'USR1', BURST_LINES);
        await node.waitUntilIdle();
        yield { series: 'burst, per 1,000 lines', size, cpuMs: await deliver(node, open, 'USR1', BURST_LINES) };
        yield {
          series: 'trickle, per 1,000 lines',
          size,
          cpuMs: await deliver(node, open, 'USR2', TRICKLE_LINES),
        };
      }
    } finally {
      for (const { response } of open) response.destroy();
    }
  },
};
