import { expect, test } from 'vitest';
import { withSyncedStandby } from '../../../../../../test/support/control/copies.ts';
import { Labels, StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import type { NodeId } from '../../../../../model/index.ts';
import { putIfUnchanged } from '../../../../runtime/writes.ts';
import { compareStack } from '../../revisions/compare.ts';
import { contentOf } from '../../revisions/lookup.ts';
import { describeFailoverGaps } from './failover-gaps.ts';

const writer = (key: string) =>
  service(key, 'app:1', {
    container: { Mounts: [{ Type: 'volume', Source: `shop_${key}`, Target: '/data', VolumeOptions: { Labels } }] },
    Labels: { 'ruche.volume.standby': '10s' },
  });

/** Returns the gaps of a change of `app`. Both services have their data on one node, and their copies on the given ones. */
function gapsOf(change: { Labels?: object; Constraints?: (standby: NodeId) => string[] }, holders: [number, number]) {
  const world = new StackWorld();
  world.deploy([writer('app'), writer('db')]);
  const [primary = expect.unreachable(), ...others] = Array.from(world.view.list('node'), ({ ID }) => ID);
  const standbys = holders.map((at) => others[at] ?? expect.unreachable());
  const records = [...world.view.list('volumeRecord')];
  world.apply(
    records.map((record, at) => {
      const moved = { ...record, State: 'marked', NodeID: primary, Copies: [] } as const;
      return putIfUnchanged('volumeRecord', withSyncedStandby(moved, standbys[at] ?? expect.unreachable()));
    }),
  );
  const content = contentOf(world.view, world.stack, 1);
  const Services = content.Services.map(({ Spec, ...rest }) => {
    if (Spec.Name !== 'shop_app') return { ...rest, Spec };
    const Placement = { Constraints: change.Constraints?.(standbys[0] ?? expect.unreachable()) ?? [] };
    const TaskTemplate = { ...Spec.TaskTemplate, Placement };
    return { ...rest, Spec: { ...Spec, Labels: { ...Spec.Labels, ...change.Labels }, TaskTemplate } };
  });
  const changes = compareStack(
    world.view,
    'shop',
    { ...content, Services },
    { now: world.clock.now(), runsJobs: true },
  );
  return describeFailoverGaps(world.view, changes);
}

test('tying services with different standbys suspends their failover', () => {
  const tie = { Labels: { 'ruche.placement.with': 'db' } };
  expect(gapsOf(tie, [0, 1])).toEqual([expect.stringContaining('shop_app, shop_db will have no failover')]);
  expect(gapsOf(tie, [0, 0])).toEqual([]);
  expect(gapsOf({ Labels: { other: 'label' } }, [0, 1])).toEqual([]);
});

test('a constraint that excludes the standby suspends the failover', () => {
  expect(gapsOf({ Constraints: (id) => [`node.id!=${id}`] }, [0, 0])).toEqual([expect.stringContaining('exclude')]);
});
