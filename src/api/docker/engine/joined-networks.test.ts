import { expect, test } from 'vitest';
import { joinedNetworks, type ListedContainer } from './joined-networks.ts';

const endpoint = (last: number) => ({
  ...{ NetworkID: 'disco-id', MacAddress: `02:42:0a:00:01:0${last}`, IPAddress: `10.0.1.${last}`, IPPrefixLen: 24 },
  ...{ GlobalIPv6Address: '', GlobalIPv6PrefixLen: 0 },
});
const container = (Id: string, Networks: ListedContainer['NetworkSettings']['Networks']): ListedContainer => ({
  ...{ Id, Names: [`/${Id}`], HostConfig: { NetworkMode: '' }, NetworkSettings: { Networks } },
});

test('lists the networks that local containers are attached to, with their containers', () => {
  const [disco, ...others] = joinedNetworks([
    container('web', { disco: endpoint(3) }),
    container('alone', {}),
    container('db', { disco: endpoint(4) }),
  ]);
  expect(others).toEqual([]);
  expect(disco).toMatchObject({ Name: 'disco', Scope: 'swarm', IPAM: { Config: [{ Subnet: '10.0.1.0/24' }] } });
  expect(disco?.Containers).toMatchObject({
    web: { Name: 'web', IPv4Address: '10.0.1.3/24' },
    db: { Name: 'db', IPv4Address: '10.0.1.4/24', MacAddress: '02:42:0a:00:01:04' },
  });
});
