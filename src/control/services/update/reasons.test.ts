import { describe, expect, test } from 'vitest';
import { toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { setFeatureLevel } from '../../../../test/support/store/feature-level.ts';
import { LEVEL_0_3, LEVEL_0_4, type ServiceSpec, updateReasonOf } from '../../../model/index.ts';

describe.each([LEVEL_0_3, LEVEL_0_4] as const)('at feature level %i', (level) => {
  function update(spec: ServiceSpec, image: string) {
    const world = new World();
    world.addNodes(1);
    world.apply([{ preconditions: [], changes: [setFeatureLevel(world.view, level)] }]);
    world.agents.setBehavior('missing:1', { missing: true });
    const { ID } = world.createService(web(1, spec));
    world.run(10);
    world.updateService(ID, toImage(image));
    world.run(60);
    return world.service(ID);
  }

  test('a paused update names the task that failed', () => {
    const { UpdateStatus, Internal } = update({}, 'missing:1');
    const FailedTask = Internal.Rollout?.Failed[0] ?? expect.unreachable('no failure');
    expect(updateReasonOf(UpdateStatus)).toEqual({ FailedTask });
    expect(UpdateStatus?.Reason !== undefined).toBe(level === LEVEL_0_4);
  });

  test('a completed rollback no longer names it', () => {
    const { UpdateStatus } = update({ UpdateConfig: { FailureAction: 'rollback' } }, 'missing:1');
    expect(UpdateStatus?.State).toBe('rollback_completed');
    expect(updateReasonOf(UpdateStatus)).toEqual({});
  });

  test('a completed update records that it fell back to stop-first', () => {
    const { UpdateStatus } = update(
      { UpdateConfig: { Order: 'start-first' }, TaskTemplate: { Placement: { MaxReplicas: 1 } } },
      'web:2',
    );
    expect(updateReasonOf(UpdateStatus)).toEqual({ FellBack: true });
    expect(UpdateStatus?.Reason !== undefined).toBe(level === LEVEL_0_4);
  });
});
