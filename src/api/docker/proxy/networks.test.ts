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
    names: new Map([['disco', 'disco']]),
  }));
  return JSON.parse(translated.toString()).HostConfig.Dns;
}

test('puts the embedded DNS server first, without duplicating it for a recreated container', async () => {
  expect(await dnsServersFor(undefined)).toEqual([embeddedDns]);
  expect(await dnsServersFor(['192.0.2.1'])).toEqual([embeddedDns, '192.0.2.1']);
  expect(await dnsServersFor([embeddedDns, '192.0.2.1'])).toEqual([embeddedDns, '192.0.2.1']);
});

test('drops ndots, which would stop the engine from forwarding service names', async () => {
  const HostConfig = { NetworkMode: 'disco', DnsOptions: ['ndots:2', 'timeout:1'] };
  const body = Buffer.from(JSON.stringify({ Image: 'web', HostConfig }));
  const translated = await withClusterDns(create, body, async () => ({ nameServer: embeddedDns, names: new Map() }));
  expect(JSON.parse(translated.toString()).HostConfig.DnsOptions).toEqual(['timeout:1']);
});

test('replaces the ID of a cluster network with its name, which the engine knows', async () => {
  const NetworkingConfig = { EndpointsConfig: { abc123: { Aliases: ['db'] }, local: {} } };
  const body = Buffer.from(JSON.stringify({ HostConfig: { NetworkMode: 'abc123' }, NetworkingConfig }));
  const names = new Map([['abc123', 'disco']]);
  const translated = JSON.parse(
    String(await withClusterDns(create, body, async () => ({ nameServer: embeddedDns, names }))),
  );
  expect(translated.HostConfig.NetworkMode).toBe('disco');
  expect(translated.NetworkingConfig.EndpointsConfig).toEqual({ disco: { Aliases: ['db'] }, local: {} });
});
