import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { decode, encode, type Packet } from 'dns-packet';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { unusedPort } from '../../../test/support/network/ports.ts';
import type { NetworkFact, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { Resolver } from './resolver.ts';
import { NameServer } from './server.ts';

const Network = 'demo' as NetworkId;
const NodeID = 'here' as NodeId;
const ServiceID = 'web' as ServiceId;
/** More than a datagram of the usual size holds; the asking task is on loopback. */
const addresses = ['127.0.0.1', ...Array.from({ length: 60 }, (_, at) => `10.0.1.${at + 10}`)];
const facts: readonly NetworkFact[] = [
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
    (address, at): NetworkFact => ({
      ...{
        Kind: 'task',
        Network,
        NodeID,
        ServiceID,
        ID: `t${at}` as TaskId,
        Slot: at + 1,
        Interface: 0,
        IsServing: true,
      },
      Addresses: [`${address}/24`],
    }),
  ),
];

let server: NameServer;
let warnings: unknown[];
beforeEach(async () => {
  warnings = [];
  const log = { warn: (...said: readonly unknown[]) => void warnings.push(said) };
  // One that the kernel chooses for datagrams may be that of a connection.
  const place = { address: '127.0.0.1', port: unusedPort() };
  const resolver = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  resolver.know({ nodeId: NodeID, isWhole: true, changed: facts, gone: [] });
  server = new NameServer({ resolver, log, place });
  await server.hold();
});
afterEach(() => void server.close());

const question = (name: string, more: Partial<Packet> = {}) =>
  encode({ type: 'query', id: 9, questions: [{ type: 'A', name }], ...more });

async function byDatagram(message: Buffer) {
  const socket = createSocket('udp4');
  socket.send(message, server.port, '127.0.0.1');
  const [answer]: Buffer[] = await once(socket, 'message');
  socket.close();
  return decode(answer ?? Buffer.alloc(0));
}

test('a datagram is answered; what it does not hold is asked for on a connection', async () => {
  expect((await byDatagram(question('web'))).answers).toMatchObject([{ data: '10.0.1.2' }]);
  expect(await byDatagram(question('tasks.web'))).toMatchObject({ flag_tc: true });
  const stream = connect(server.port, '127.0.0.1');
  const length = Buffer.alloc(2);
  const message = question('tasks.web');
  length.writeUInt16BE(message.length);
  // In pieces, as a network may bring them.
  stream.write(length.subarray(0, 1));
  stream.write(Buffer.concat([length.subarray(1), message, length, message]));
  let answer = Buffer.alloc(0);
  for await (const chunk of stream) {
    answer = Buffer.concat([answer, chunk]);
    if (answer.length > 2 * answer.readUInt16BE()) break;
  }
  expect(decode(answer.subarray(2, 2 + answer.readUInt16BE())).answers).toHaveLength(61);
});

test('whoever sends nonsense, or breaks off, leaves it answering', async () => {
  const socket = createSocket('udp4');
  for (let size = 0; size < 60; size++) socket.send(Buffer.alloc(size, 0xc0 + size), server.port, '127.0.0.1');
  for (const bytes of [Buffer.from([0, 5, 1]), Buffer.from([0, 2, 0xff, 0xff])]) {
    const stream = connect(server.port, '127.0.0.1');
    await once(stream, 'connect');
    stream.write(bytes);
    stream.resetAndDestroy();
  }
  expect((await byDatagram(question('web'))).answers).toHaveLength(1);
  socket.close();
  expect(warnings).toEqual([]);
});
