import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { decode, encode, type Packet } from 'dns-packet';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { unusedPort } from '../../../test/support/network/ports.ts';
import type { EndpointRecord, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { framed, readMessages } from './message.ts';
import { Resolver } from './resolver.ts';
import { DnsServer } from './server.ts';

const Network = 'demo' as NetworkId;
const NodeID = 'here' as NodeId;
const ServiceID = 'web' as ServiceId;
/** More addresses than fit in a default-size datagram. The querying task has the loopback address. */
const addresses = ['127.0.0.1', ...Array.from({ length: 60 }, (_, index) => `10.0.1.${index + 10}`)];
const records: readonly EndpointRecord[] = [
  {
    Kind: 'network',
    Name: 'demo',
    Network,
    VxlanID: 4097,
    DataPathPort: 4789,
    Subnets: [],
    Internal: false,
    Ingress: false,
  },
  {
    Kind: 'service',
    Network,
    ID: ServiceID,
    Names: ['web'],
    VirtualIPs: ['10.0.1.2/24'],
    Balance: 'round-robin',
    Ports: [],
  },
  ...addresses.map(
    (address, index): EndpointRecord => ({
      ...{
        Kind: 'task',
        Network,
        NodeID,
        ServiceID,
        ID: `t${index}` as TaskId,
        Slot: index + 1,
        Interface: 0,
        IsServing: true,
      },
      Addresses: [`${address}/24`],
    }),
  ),
];

let server: DnsServer;
let warnings: unknown[];
beforeEach(async () => {
  warnings = [];
  const log = { warn: (...args: readonly unknown[]) => void warnings.push(args) };
  // A port that the kernel chooses for UDP may be in use for TCP.
  const listenAddress = { address: '127.0.0.1', port: unusedPort() };
  const resolver = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  resolver.update({ nodeId: NodeID, isFull: true, changed: records, removed: [] });
  server = new DnsServer({ resolver, log, listenAddress });
  await server.listen();
});
afterEach(() => void server.close());

const query = (name: string, overrides: Partial<Packet> = {}) =>
  encode({ type: 'query', id: 9, questions: [{ type: 'A', name }], ...overrides });

async function queryOverUdp(message: Buffer) {
  const socket = createSocket('udp4');
  socket.send(message, server.port, '127.0.0.1');
  const [answer]: Buffer[] = await once(socket, 'message');
  socket.close();
  return decode(answer ?? Buffer.alloc(0));
}

test('answers over UDP and serves a truncated response in full over TCP', async () => {
  expect((await queryOverUdp(query('web'))).answers).toMatchObject([{ data: '10.0.1.2' }]);
  expect(await queryOverUdp(query('tasks.web'))).toMatchObject({ flag_tc: true });
  const stream = connect(server.port, '127.0.0.1');
  const length = Buffer.alloc(2);
  const message = query('tasks.web');
  length.writeUInt16BE(message.length);
  // Split the messages across writes, as a network may do.
  stream.write(length.subarray(0, 1));
  stream.write(Buffer.concat([length.subarray(1), message, length, message]));
  let answer = Buffer.alloc(0);
  for await (const chunk of stream) {
    answer = Buffer.concat([answer, chunk]);
    if (answer.length > 2 * answer.readUInt16BE()) break;
  }
  expect(decode(answer.subarray(2, 2 + answer.readUInt16BE())).answers).toHaveLength(61);
});

test('delivers all responses to a client that has half-closed its connection', async () => {
  // A corked socket keeps the responses until it is ended, as one with a full send buffer would.
  const listener = new Map(server.sockets()).get('tcp');
  listener?.on('connection', (accepted: Socket) => accepted.cork());
  const count = 3;
  const stream = connect({ port: server.port, host: '127.0.0.1', allowHalfOpen: true });
  stream.end(Buffer.concat(Array(count).fill(framed(query('tasks.web')))));
  let received = 0;
  for await (const _response of readMessages(stream)) received++;
  expect(received).toBe(count);
});

test('keeps serving after malformed messages and connection resets', async () => {
  const socket = createSocket('udp4');
  for (let size = 0; size < 60; size++) socket.send(Buffer.alloc(size, 0xc0 + size), server.port, '127.0.0.1');
  for (const bytes of [Buffer.from([0, 5, 1]), Buffer.from([0, 2, 0xff, 0xff])]) {
    const stream = connect(server.port, '127.0.0.1');
    await once(stream, 'connect');
    stream.write(bytes);
    stream.resetAndDestroy();
  }
  expect((await queryOverUdp(query('web'))).answers).toHaveLength(1);
  socket.close();
  expect(warnings).toEqual([]);
});
