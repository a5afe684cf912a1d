import { setTimeout as sleep } from 'node:timers/promises';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { afterEach, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { Line } from '../../../base/index.ts';
import { type Arrival, type Link, type LinkListener, rpcError } from '../../../rpc/index.ts';
import { Door, type FromDoor, type ToDoor, UNTOLD_BYTES } from './connection-relay.ts';
import { FairInbox, MOST_PER_TURN, takeRelayed } from './relayed-link.ts';

let port: MessagePort | undefined;
afterEach(() => port?.close());

function lineOf<Out, In>(end: MessagePort): Line<Out, In> {
  return { post: (message) => end.postMessage(message), listen: (receive) => end.on('message', receive) };
}

/** A connection of the door's side, which does as it is told. */
class StubLink implements Link {
  readonly did: string[] = [];
  waitingBytes = 0;
  listener: LinkListener | undefined;

  write(bytes: Uint8Array): void {
    this.did.push(`write ${bytes.length}`);
  }
  end(): void {
    this.did.push('end');
  }
  destroy(): void {
    this.did.push('destroy');
  }
  hold(isHeld: boolean): void {
    this.did.push(isHeld ? 'hold' : 'go on');
  }
  listen(listener: LinkListener): void {
    this.listener = listener;
  }
}

function relay() {
  const channel = new MessageChannel();
  port = channel.port1;
  const clock = new ManualClock();
  const door = new Door(lineOf<FromDoor, ToDoor>(channel.port1), clock);
  const arrived: (Arrival & { readonly known: () => void })[] = [];
  const refused: string[] = [];
  takeRelayed(lineOf<ToDoor, FromDoor>(channel.port2), {
    take: (arrival, known) => arrived.push({ ...arrival, known }),
    noteRefused: (address, { code }) => refused.push(`${address} ${code}`),
  });
  return { door, clock, arrived, refused };
}

const remote = { address: '192.0.2.7', problem: rpcError('certificate-refused', { problem: 'it is old' }) };

test('a connection goes on at the other thread: whose it is, its bytes in order, and its end', async () => {
  const { door, arrived, refused } = relay();
  const near = new StubLink();
  let isKnown = false;
  door.take({ link: near, remote }, () => {
    isKnown = true;
  });
  near.listener?.data(Buffer.from('early'));
  door.noteRefused('192.0.2.8', rpcError('handshake-failed', { problem: 'none' }));
  await expect.poll(() => refused).toEqual(['192.0.2.8 handshake-failed']);
  const [{ link, remote: shown, known }] = arrived as [(typeof arrived)[0]];
  expect([shown.address, shown.problem?.code, shown.problem?.message]).toEqual([
    remote.address,
    remote.problem.code,
    remote.problem.message,
  ]);
  const heard: string[] = [];
  link.listen({ data: (piece) => heard.push(piece.toString()), closed: (reason) => heard.push(`closed: ${reason}`) });
  known();
  // A part of a larger buffer, as most are.
  near.listener?.data(Buffer.from('__late').subarray(2));
  link.write(new Uint8Array(3));
  link.end();
  await expect.poll(() => near.did).toEqual(['write 3', 'end']);
  expect(isKnown).toBe(true);
  near.listener?.closed('gone');
  await expect.poll(() => heard).toEqual(['early', 'late', 'closed: gone']);
});

test('who does not take what comes has the network wait', async () => {
  const { door, arrived } = relay();
  const near = new StubLink();
  door.take({ link: near, remote }, () => undefined);
  for (let pieces = 0; pieces < 4; pieces++) near.listener?.data(Buffer.alloc(UNTOLD_BYTES));
  expect(near.did).toEqual(['hold']);
  await expect.poll(() => arrived.length).toBe(1);
  await sleep(20);
  expect(near.did).toEqual(['hold']);
  let taken = 0;
  arrived[0]?.link.listen({
    data: (piece) => {
      taken += piece.length;
    },
    closed: () => undefined,
  });
  await expect.poll(() => near.did.at(-1)).toBe('go on');
  expect(taken).toBe(4 * UNTOLD_BYTES);
});

test('what waits for the network is known at the other thread, and that it has left', async () => {
  const { door, clock, arrived } = relay();
  const near = new StubLink();
  door.take({ link: near, remote }, () => undefined);
  await expect.poll(() => arrived.length).toBe(1);
  const [{ link }] = arrived as [(typeof arrived)[0]];
  near.waitingBytes = UNTOLD_BYTES;
  link.write(new Uint8Array(2 * UNTOLD_BYTES));
  expect(link.waitingBytes).toBe(2 * UNTOLD_BYTES);
  await expect.poll(() => link.waitingBytes).toBe(UNTOLD_BYTES);
  near.waitingBytes = 0;
  clock.advance(1_000);
  await expect.poll(() => link.waitingBytes).toBe(0);
});

const turn = () => new Promise((resolve) => setImmediate(resolve));

test('thousands of messages that come together are taken some in a turn, in their order', async () => {
  const taken: number[] = [];
  const inbox = new FairInbox<number>((message) => taken.push(message));
  const all = Array.from({ length: 3 * MOST_PER_TURN }, (_, at) => at);
  for (const message of all) inbox.put(message);
  expect(taken).toEqual(all.slice(0, MOST_PER_TURN));
  await turn();
  expect(taken).toEqual(all.slice(0, 2 * MOST_PER_TURN));
  inbox.put(all.length);
  await turn();
  expect(taken).toEqual(all);
  await turn();
  expect(taken).toEqual([...all, all.length]);
});
