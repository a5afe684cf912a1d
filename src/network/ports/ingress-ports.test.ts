import { expect, test } from 'vitest';
import { demoNetwork, knownNetworks } from '../../../test/support/network/plan.ts';
import type { PublishedPort } from '../plan/desired-state.ts';
import { ClusterPorts } from './ingress-ports.ts';
import { PortClaims } from './reservations.ts';

const port = (published: number): PublishedPort => ({
  protocol: 'tcp',
  published,
  target: 80,
  backends: [],
  balance: 'round-robin',
  keepsClient: true,
});
const publishing = (...numbers: readonly number[]) => knownNetworks(demoNetwork({ published: numbers.map(port) }));

test('a port that a program of the machine has is not published there, until the program ends', async () => {
  const programs = new Set(['tcp/22']);
  const claims = new PortClaims(async (wanted) => [...wanted.keys()].filter((port) => programs.has(port)));
  const told: (readonly string[])[] = [];
  const ports = new ClusterPorts(claims, (anew) => told.push(anew));
  const published = async (...numbers: readonly number[]) =>
    (await ports.claim(publishing(...numbers))).networks.flatMap((network) =>
      (network.published ?? []).map((one) => one.published),
    );
  expect(await published(22, 8080)).toEqual([8080]);
  expect(ports.kept).toEqual(['tcp/22']);
  programs.clear();
  expect(await published(22, 8080)).toEqual([22, 8080]);
  expect(ports.kept).toEqual([]);
  expect(await published(22)).toEqual([22]);
  expect([...claims.owners.keys()]).toEqual(['tcp/22']);
  expect(told).toEqual([['tcp/22'], []]);
});
