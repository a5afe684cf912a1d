import { expect, test } from 'vitest';
import { StandbyWorld } from '../../test/support/control/standby-world.ts';
import { protectionGapWarnings } from './protection-gaps.ts';

/** Returns the warnings about a database with a standby, and a second service of its stack with these labels. */
function warningsWith(labels: Readonly<Record<string, string>>): string[] {
  const world = new StandbyWorld();
  world.addWriter('shop', 'uploads');
  const added =
    [...world.view.list('service')].find(({ Spec }) => Spec.Name === 'shop_uploads') ?? expect.unreachable();
  world.updateService(added.ID, (spec) => ({
    ...spec,
    Labels: { ...spec.Labels, 'ruche.volume.standby': '10s', ...labels },
  }));
  return protectionGapWarnings(world.view, undefined).map(({ Message }) => Message);
}

test('names services of one stack that fail over separately, until they form a group or a label accepts it', () => {
  expect(warningsWith({})).toEqual([
    expect.stringContaining('the data of shop_db is protected separately from that of shop_uploads'),
  ]);
  expect(warningsWith({ 'ruche.placement.with': 'db' })).toEqual([]);
  expect(warningsWith({ 'ruche.placement.node': 'any' })).toEqual([]);
});

test('names a new member of a group that a partial deployment has not added to the rules of the others', () => {
  expect(warningsWith({ 'ruche.placement.with': 'db,uploads', 'ruche.placement.node': 'auto' })).toEqual([
    expect.stringContaining('protected separately'),
  ]);
});
