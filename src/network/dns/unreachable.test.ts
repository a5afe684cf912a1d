import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { encode } from 'dns-packet';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { Forwarder } from './forwarder.ts';

test('a name server to which there is no way is passed over', async () => {
  const other = createSocket('udp4').bind(0, '127.0.0.1');
  await once(other, 'listening');
  other.on('message', (question, from) => other.send(question, from.port, from.address));
  const answering = { address: '127.0.0.1', port: other.address().port };
  // The kernel refuses to send there.
  const servers = [{ address: '255.255.255.255', port: 53 }, answering];
  const forwarder = new Forwarder({ clock: new ManualClock(), servers: async () => servers });
  const message = encode({ type: 'response', id: 7, questions: [{ type: 'A', name: 'example.com' }] });
  expect(await forwarder.ask({ client: '10.0.1.3', message, isStream: false, mostMs: 5_000 })).toEqual(message);
  other.close();
});
