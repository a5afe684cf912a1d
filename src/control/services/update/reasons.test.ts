import { describe, expect, test } from 'vitest';
import { toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceSpec } from '../../../model/index.ts';

describe('the reason for the status of an update', () => {
  function update(spec: ServiceSpec, image: string) {
    const world = new World();
    world.addNodes(1);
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
    expect(UpdateStatus?.Reason).toEqual({ FailedTask });
  });

  test('a completed rollback no longer names it', () => {
    const { UpdateStatus } = update({ UpdateConfig: { FailureAction: 'rollback' } }, 'missing:1');
    expect(UpdateStatus?.State).toBe('rollback_completed');
    expect(UpdateStatus?.Reason).toBeUndefined();
  });

  test('a completed update records that it fell back to stop-first', () => {
    const { UpdateStatus } = update(
      { UpdateConfig: { Order: 'start-first' }, TaskTemplate: { Placement: { MaxReplicas: 1 } } },
      'web:2',
    );
    expect(UpdateStatus?.Reason).toEqual({ FellBack: true });
  });
});
