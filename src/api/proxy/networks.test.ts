import { expect, test } from 'vitest';
import { withClusterDns } from './networks.ts';
import type { Translation } from './translation.ts';

const create: Translation = {
  endpoint: 'POST /containers/create',
  client: 51,
  engine: 51,
};
const embeddedDns = '169.254.255.53';

/** Returns the DNS servers of a container created on a cluster network. */
async function dnsServersFor(Dns: readonly string[] | undefined): Promise<unknown> {
  const body = Buffer.from(JSON.stringify({ Image: 'web', HostConfig: { NetworkMode: 'disco', Dns } }));
  const translated = await withClusterDns(create, body, async () => ({
    nameServer: embeddedDns,
    subnets: ['10.0.1.0/24'],
  }));
  return JSON.parse(translated.toString()).HostConfig.Dns;
}

test('puts the embedded DNS server first, without duplicating it for a recreated container', async () => {
  expect(await dnsServersFor(undefined)).toEqual([embeddedDns]);
  expect(await dnsServersFor(['192.0.2.1'])).toEqual([embeddedDns, '192.0.2.1']);
  expect(await dnsServersFor([embeddedDns, '192.0.2.1'])).toEqual([embeddedDns, '192.0.2.1']);
});

test('omits the embedded DNS server if a custom server is on the same network, which only the container can reach', async () => {
  expect(await dnsServersFor(['10.0.1.53'])).toEqual(['10.0.1.53']);
  expect(await dnsServersFor([embeddedDns, '192.0.2.1', '10.0.1.53'])).toEqual(['192.0.2.1', '10.0.1.53']);
});
