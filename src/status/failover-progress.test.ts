import { expect, test } from 'vitest';
import { FailoverWorld } from '../../test/support/control/failover-world.ts';
import { runToCompletion } from '../control/runtime/steps.ts';
import { nameOf, Permissions } from '../model/index.ts';
import { assessCluster } from './cluster-status.ts';

function assess(world: FailoverWorld, { copyAgeMs = 1_000, permissions = undefined as Permissions | undefined } = {}) {
  const manager = { view: () => world.view, storeNow: () => world.now, leader: () => undefined };
  const inventory = world.inventory(copyAgeMs);
  return runToCompletion(
    assessCluster(manager, {
      probes: undefined,
      own: undefined,
      permissions,
      accessWarnings: [],
      standbyResponses: new Map([[world.standby, { kind: 'inventory', inventory }]]),
      environment: { now: 0, sha256: (text: string) => text },
    }),
  );
}

test('the status counts down until the service runs on its standby, and advises no replacement meanwhile', () => {
  const world = new FailoverWorld();
  world.losePrimary();
  world.step();
  const standby = nameOf('node', world.node(world.standby));
  expect(assess(world).Diagnosis?.Remedy).toBe(
    `wait for the automatic failover: shop_db should be back in about 30 s, on the standby ${standby}`,
  );

  const estimates = new Set<number | undefined>();
  while (!world.runningOn('db').includes(world.standby)) {
    const status = assess(world);
    estimates.add(status.Failovers?.[0]?.RemainingSeconds);
    expect(JSON.stringify(status)).not.toContain('replace');
    world.step();
  }
  expect([...estimates].filter((seconds) => seconds !== 0)).toEqual([30, 25, 20, 15, 10, 5]);

  const { Failovers, Nodes } = assess(world);
  expect(Failovers).toBeUndefined();
  expect(Nodes.Attention.find(({ ID }) => ID === world.primary)?.Remedies).toMatchObject([{ Kind: 'replace-node' }]);
});

test('the status names a failed disk as the cause', () => {
  const world = new FailoverWorld();
  world.report(world.primary, { PoolHealth: 'dead' });
  expect(assess(world).Diagnosis).toMatchObject({ Cause: expect.stringContaining('the disk of node') });
});

test('the status promises no return if the copy is too old, or the standby is down', () => {
  const world = new FailoverWorld();
  world.losePrimary();
  expect(assess(world, { copyAgeMs: 100_000 }).Failovers).toBeUndefined();
  world.loseNode(world.standby);
  expect(assess(world).Failovers).toBeUndefined();
});

test('after a refused failover, the diagnosis names the command that promotes the standby', () => {
  const world = new FailoverWorld({ labels: { 'ruche.unreachable.action': 'keep' } });
  world.losePrimary();
  const standby = nameOf('node', world.node(world.standby));
  expect(assess(world).Diagnosis?.Remedy).toMatch(
    new RegExp(`^check the power .* ruche volume move \\S+ ${standby} --accept-data-loss$`),
  );
});

test('a user sees only the failovers of their stacks', () => {
  const world = new FailoverWorld();
  world.losePrimary();
  const seenBy = (Stack: string) =>
    assess(world, { permissions: new Permissions([{ Role: 'viewer', Stack }]) }).Failovers;
  expect(seenBy('shop')).toHaveLength(1);
  expect(seenBy('blog')).toBeUndefined();
});
