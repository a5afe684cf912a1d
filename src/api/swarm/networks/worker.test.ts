import { expect, test } from 'vitest';
import type { NetworkId, NodeEnd } from '../../../model/index.ts';
import { shownOnWorker } from './worker.ts';

const end = (Name: string, Ingress: boolean, third: number): NodeEnd => ({
  network: {
    ...{ Kind: 'network', Network: `${Name}-id` as NetworkId, Name, Ingress, Internal: false },
    ...{ VxlanID: 4096 + third, DataPathPort: 4789, Subnets: [`10.0.${third}.0/24`] },
  },
  addresses: [`10.0.${third}.3/24`],
});
const ends = [end('ingress', true, 0), end('front', false, 1)];

test.each(['ingress', 'ingress-id'])('a worker without containers in %s shows its own end there', (text) => {
  expect(shownOnWorker(undefined, text, ends)).toMatchObject({
    ...{ Name: 'ingress', Id: 'ingress-id', Scope: 'swarm', Ingress: true },
    IPAM: { Config: [{ Subnet: '10.0.0.0/24' }] },
    Containers: { 'ingress-sbox': { Name: 'ingress-endpoint', IPv4Address: '10.0.0.3/24' } },
  });
});

test('other networks it shows as far as its engine has them, and the engine’s own as they are', () => {
  expect(shownOnWorker(undefined, 'front', ends)).toBeUndefined();
  expect(shownOnWorker({ Id: 'front-id', Containers: { c1: {} } }, 'front', ends)?.Containers).toEqual({
    c1: {},
    'lb-front': expect.objectContaining({ Name: 'front-endpoint', IPv4Address: '10.0.1.3/24' }),
  });
  const own = { Id: 'other', Name: 'ingress' };
  expect(shownOnWorker(own, 'ingress', ends)).toBe(own);
});
