import { expect, test } from 'vitest';
import { onNetworks } from './networks.ts';
import type { Crossing } from './translation.ts';

const create: Crossing = {
  endpoint: 'POST /containers/create',
  client: 51,
  engine: 51,
};
const ours = '169.254.255.53';

/** The name servers of a container that is made on a network of the cluster. */
async function serversOf(Dns: readonly string[] | undefined): Promise<unknown> {
  const body = Buffer.from(JSON.stringify({ Image: 'web', HostConfig: { NetworkMode: 'disco', Dns } }));
  const sent = await onNetworks(create, body, async () => ({ nameServer: ours, subnets: ['10.0.1.0/24'] }));
  return JSON.parse(sent.toString()).HostConfig.Dns;
}

test('a container on a network of the cluster asks there first, also one that is made anew as it was inspected', async () => {
  expect(await serversOf(undefined)).toEqual([ours]);
  expect(await serversOf(['192.0.2.1'])).toEqual([ours, '192.0.2.1']);
  expect(await serversOf([ours, '192.0.2.1'])).toEqual([ours, '192.0.2.1']);
});

test('but all by itself where one of its name servers is there as well, for nobody else reaches that', async () => {
  expect(await serversOf(['10.0.1.53'])).toEqual(['10.0.1.53']);
  expect(await serversOf([ours, '192.0.2.1', '10.0.1.53'])).toEqual(['192.0.2.1', '10.0.1.53']);
});
