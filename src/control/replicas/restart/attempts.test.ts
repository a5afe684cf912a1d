import { expect, test } from 'vitest';
import { job, seconds, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { interruptionMessages, type NodeId, type Task } from '../../../model/index.ts';
import { replaceTask, withObservedStatus } from '../tasks/index.ts';

const TaskTemplate = {
  RestartPolicy: { Condition: 'on-failure', MaxAttempts: 2, Delay: seconds(1) },
  Placement: { Constraints: ['node.labels.excluded != true'] },
} as const;

const moves: Record<string, (world: World, task: Task & { NodeID: NodeId }) => void> = {
  'a drain': (world, { NodeID }) => world.setAvailability(NodeID, 'drain'),
  'a lost node': (world, { NodeID }) => world.loseNode(NodeID),
  'a removed node': (world, { NodeID }) => world.removeNode(NodeID),
  'a changed label': (world, { NodeID }) =>
    world.changeNode(NodeID, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { excluded: 'true' } } })),
  'a reboot': (world, task) => {
    const status = { State: 'failed', Message: interruptionMessages.reboot, Reason: 'host-restarted' } as const;
    world.apply([replaceTask(task, withObservedStatus(task, status, { now: world.clock.now() }))]);
  },
};

for (const [mode, spec] of Object.entries({ service: web(1, { TaskTemplate }), job: job(1, 1, { TaskTemplate }) }))
  test.each(Object.entries(moves))(`%s neither uses nor restores the restart attempts of a ${mode}`, (_name, move) => {
    const world = new World();
    world.addNodes(8);
    const { ID } = world.createService(spec);
    world.run(5);
    for (let failures = 0; failures <= 2; failures++) {
      for (let round = 0; round < 2; round++) {
        const moved = world.assignedTask(ID);
        move(world, moved);
        world.run(600);
        expect(world.assignedTask(ID).ID).not.toBe(moved.ID);
        expect(world.assignedTask(ID).Status.State).toBe('running');
      }
      world.changeLeader();
      world.agents.exit(world.assignedTask(ID), 1);
      world.run(10);
    }
    expect(world.live(ID)).toEqual([]);
  });
