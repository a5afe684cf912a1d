import { expect, test } from 'vitest';
import { SYNCED } from '../../test/support/control/copies.ts';
import { StandbyWorld } from '../../test/support/control/standby-world.ts';
import type { ProtectionSource } from './protection-source.ts';
import { comparisonWarnings } from './standby-comparisons.ts';
import { assessStandbys } from './standbys.ts';

const DAY_MS = 24 * 3_600_000;
const warningsOf = (source: ProtectionSource) => comparisonWarnings(source, assessStandbys(source));

function withDifference(world: StandbyWorld, ageMs: number): ProtectionSource {
  const source = world.withCopy(1_000);
  const response = source.responses.get(world.standby);
  const inventory = response?.kind === 'inventory' ? response.inventory : expect.unreachable();
  const difference = { snapshotId: 's0', file: '"base/1"', comparedAt: source.now - ageMs };
  const differences = inventory.entries.map(({ recordId }) => ({ recordId, ...difference }));
  return {
    ...source,
    responses: new Map([[world.standby, { kind: 'inventory', inventory: { ...inventory, differences } }]]),
  };
}

test('a difference is a problem for three days, and then a note', () => {
  const world = new StandbyWorld();
  const Remedies = [{ Kind: 'export-snapshot', Volume: 'shop_db', SnapshotID: 's0' }];
  const problem = (text: string) => [
    { Key: expect.any(String), Message: expect.stringContaining(text), Stack: 'shop', Remedies },
  ];
  expect(warningsOf(world.withCopy(1_000))).toEqual([]);
  expect(warningsOf(withDifference(world, DAY_MS))).toEqual(problem('--snapshot s0'));
  expect(warningsOf(withDifference(world, 4 * DAY_MS))).toEqual([
    { Message: expect.stringContaining('"base/1" in shop_db'), Stack: 'shop', Remedies },
  ]);
});

test('comparisons that keep failing are a note', () => {
  const world = new StandbyWorld();
  world.changeRecord({ Standby: { NodeID: world.standby, ComparisonError: 'the pool is full' } }, SYNCED);
  expect(warningsOf(world.withCopy(1_000))).toEqual([
    { Message: expect.stringContaining('cannot be compared with the original: the pool is full'), Stack: 'shop' },
  ]);
});
