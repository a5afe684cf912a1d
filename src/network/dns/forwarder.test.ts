import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { Forwarder } from './forwarder.ts';
import { framed, messagesOf } from './message.ts';
import type { Place } from './resolv-conf.ts';

const question = Buffer.from('0007010000010000000000000161076578616d706c650000010001', 'hex');
const answerWith = (code: number) => {
  const answer = Buffer.from(question);
  answer[2] = 0x81;
  answer[3] = code;
  return answer;
};

/** A name server of the machine: it answers what the test says, when it says it. */
class Upstream {
  readonly socket: Socket = createSocket('udp4');

  async open(): Promise<Place> {
    await once(this.socket.bind(0, '127.0.0.1'), 'listening');
    return { address: '127.0.0.1', port: this.socket.address().port };
  }

  async asked(): Promise<(answer: Buffer) => void> {
    const [message, from]: [Buffer, RemoteInfo] = (await once(this.socket, 'message')) as [Buffer, RemoteInfo];
    expect(message).toEqual(question);
    return (answer) => this.socket.send(answer, from.port, from.address);
  }
}

let clock: ManualClock;
let upstreams: readonly [Upstream, Upstream];
let places: readonly Place[];
let forwarder: Forwarder;
beforeEach(async () => {
  clock = new ManualClock();
  upstreams = [new Upstream(), new Upstream()];
  places = await Promise.all(upstreams.map((one) => one.open()));
  forwarder = new Forwarder({ clock, servers: async () => places });
});
afterEach(() => {
  for (const { socket } of upstreams) socket.close();
});

const ask = (client = 'a', isStream = false) => forwarder.ask({ client, message: question, isStream, mostMs: 4_500 });

test('the second server is asked when the first one is slow, and whoever answers first is heard', async () => {
  const answer = ask();
  const tell = await upstreams[0].asked();
  const second = upstreams[1].asked();
  clock.advance(1_000);
  await second;
  // Whoever guesses does not know the number of the question.
  tell(Buffer.concat([Buffer.from([1, 1]), answerWith(0).subarray(2)]));
  tell(answerWith(0));
  expect(await answer).toEqual(answerWith(0));
});

test('one that can’t say is followed by the next at once; when none can, the first one’s word is passed on', async () => {
  const answer = ask();
  (await upstreams[0].asked())(answerWith(2));
  (await upstreams[1].asked())(answerWith(5));
  expect(await answer).toEqual(answerWith(2));
  places = [{ address: '127.0.0.1', port: 1 }];
  expect(await ask()).toBeUndefined();
  expect(await ask('a', true)).toBeUndefined();
  places = [];
  expect(await ask()).toBeUndefined();
});

test('who names servers is heard by these alone', async () => {
  const answer = forwarder.ask({
    client: 'a',
    message: question,
    isStream: false,
    mostMs: 4_500,
    servers: places.slice(1),
  });
  (await upstreams[1].asked())(answerWith(2));
  expect(await answer).toEqual(answerWith(2));
});

test('nobody is waited for longer than was said', async () => {
  const answer = ask();
  await upstreams[0].asked();
  clock.advance(4_500);
  expect(await answer).toBeUndefined();
  expect(clock.nextAlarm()).toBeUndefined();
});

test('a client with too many questions under way takes nothing from others', async () => {
  const many = Array.from({ length: 201 }, () => ask('greedy'));
  expect(await Promise.race(many)).toBeUndefined();
  const answer = ask('modest');
  upstreams[0].socket.on('message', (_, from) => upstreams[0].socket.send(answerWith(0), from.port, from.address));
  expect(await answer).toEqual(answerWith(0));
  clock.advance(4_500);
  await Promise.all(many);
});

test('what was asked on a connection is asked on one', async () => {
  const server = createServer(async (stream) => {
    for await (const message of messagesOf(stream)) if (message.equals(question)) stream.write(framed(answerWith(0)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  // Of TCP.
  places = [{ address: '127.0.0.1', port: (server.address() as { readonly port: number }).port }];
  expect(await ask('a', true)).toEqual(answerWith(0));
  server.close();
});
