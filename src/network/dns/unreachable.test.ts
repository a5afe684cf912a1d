import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { encode } from 'dns-packet';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { Forwarder } from './forwarder.ts';

test('skips an unreachable DNS server', async () => {
  const other = createSocket('udp4').bind(0, '127.0.0.1');
  await once(other, 'listening');
  other.on('message', (query, from) => other.send(query, from.port, from.address));
  const reachable = { address: '127.0.0.1', port: other.address().port };
  // The kernel rejects packets to the broadcast address.
  const servers = [{ address: '255.255.255.255', port: 53 }, reachable];
  const forwarder = new Forwarder({ clock: new ManualClock(), servers: async () => servers });
  const message = encode({ type: 'response', id: 7, questions: [{ type: 'A', name: 'example.com' }] });
  expect(await forwarder.forward({ client: '10.0.1.3', message, isTcp: false, timeoutMs: 5_000 })).toEqual(message);
  other.close();
});
