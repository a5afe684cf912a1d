import { expect, test } from 'vitest';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import type { PublishedPort } from '../plan/desired-state.ts';
import { IngressPorts } from './ingress-ports.ts';
import { PortReservations } from './reservations.ts';

const port = (published: number): PublishedPort => ({
  protocol: 'tcp',
  published,
  target: 80,
  backends: [],
  balance: 'round-robin',
  preservesClientIp: true,
});
const publishing = (...numbers: readonly number[]) => demoDesiredState(demoNetwork({ published: numbers.map(port) }));

test('does not bind a withheld port, although it is free', async () => {
  const reservations = new PortReservations(async () => []);
  const ports = new IngressPorts(reservations, () => undefined);
  const { networks } = await ports.reserve(publishing(8080, 15_000), ['tcp/15000']);
  expect(networks[0]?.published).toEqual([port(8080)]);
  expect([...reservations.owners.keys()]).toEqual(['tcp/8080']);
  expect(ports.conflicts).toEqual(['tcp/15000']);
});

test('does not publish a port while a host process is using it', async () => {
  const hostPorts = new Set(['tcp/22']);
  const reservations = new PortReservations(async (desired) =>
    [...desired.keys()].filter((port) => hostPorts.has(port)),
  );
  const notifications: (readonly string[])[] = [];
  const ports = new IngressPorts(reservations, (added) => notifications.push(added));
  const published = async (...numbers: readonly number[]) =>
    (await ports.reserve(publishing(...numbers))).networks.flatMap((network) =>
      (network.published ?? []).map((entry) => entry.published),
    );
  expect(await published(22, 8080)).toEqual([8080]);
  expect(ports.conflicts).toEqual(['tcp/22']);
  hostPorts.clear();
  expect(await published(22, 8080)).toEqual([22, 8080]);
  expect(ports.conflicts).toEqual([]);
  expect(await published(22)).toEqual([22]);
  expect([...reservations.owners.keys()]).toEqual(['tcp/22']);
  expect(notifications).toEqual([['tcp/22'], []]);
});
