import { expect, test } from 'vitest';
import { web } from '../../test/support/control/specs.ts';
import { StackWorld } from '../../test/support/control/stack-world.ts';
import { StandbyWorld } from '../../test/support/control/standby-world.ts';
import { commandOf } from '../contract/index.ts';
import { planManualFailover, volumeRecordProblems } from '../control/index.ts';
import { nameOf } from '../model/index.ts';
import { remediesOfProblem } from './remedies.ts';
import { serviceProblems } from './services/problems.ts';

test('split data, a broken pool, a stuck failover and a clock that was set back have remedies', () => {
  const { view, primary } = new StandbyWorld();
  const [service] = view.list('service');
  const [record] = view.list('volumeRecord');
  const commandsFor = (key: string) => remediesOfProblem(view, key).map(commandOf);
  expect(commandsFor(`split/${service?.ID}/shop_db`)).toEqual(['ruche scale shop_db=1']);
  expect(commandsFor(`volume-pool/${primary}`)).toEqual([
    `docker node ps ${primary}`,
    'journalctl -u ruche --grep pool',
  ]);
  expect(commandsFor(`failover/${record?.ID}`)).toEqual(['ruche volume snapshot ls shop_db']);
  expect(commandsFor(`cron-clock/${service?.ID}`)).toEqual([expect.stringMatching(/--label-add .* && .*--label-rm /)]);
});

test('the command in a message quotes a host path', () => {
  const world = new StandbyWorld();
  world.changeRecord({ Name: '/srv/$(marker)', Problem: 'missing' });
  const message = () => volumeRecordProblems(world.view, undefined)[0]?.Message;
  expect(message()).toContain("ruche volume reset '/srv/$(marker)'");
  world.removeNode(world.primary);
  expect(message()).toMatch(/was removed.* reset '\/srv/);
});

// "docker node rm --force" refuses a manager.
test('a manual failover advises "ruche node rm --force" for a node whose daemon is dead', () => {
  const world = new StandbyWorld();
  world.agents.powerOff(world.primary);
  world.setState(world.primary, 'down', { By: world.primary, LostCount: 1, HasLostDaemon: true });
  world.run(60);
  const { view, clock } = world;
  const [service = expect.unreachable()] = view.list('service');
  const primary = view.get('node', world.primary) ?? expect.unreachable();
  const target = view.get('node', world.standby) ?? expect.unreachable();
  const advice = expect.stringContaining(`run "ruche node rm --force ${nameOf('node', primary)}"`);

  const { warnings } = planManualFailover(view, { service, slot: undefined, target }, clock.now());
  expect(warnings).toContainEqual(expect.objectContaining({ message: advice }));
});

test('the status advises "ruche node rm --force" if an exclusive task waits for a dead daemon', () => {
  const world = new StackWorld();
  const service = world.createService(web(1, { Labels: { 'ruche.unreachable.action': 'stop' } }));
  world.run(10);
  const { NodeID } = world.assignedTask(service.ID);
  world.agents.powerOff(NodeID);
  world.setState(NodeID, 'down', { By: NodeID, LostCount: 1, HasLostDaemon: true });
  world.run(60);
  const node = world.view.get('node', NodeID) ?? expect.unreachable();
  const [problem] = serviceProblems(world.view, service, world.clock.now());
  expect(problem?.Hint).toContain(`run "ruche node rm --force ${nameOf('node', node)}"`);
});
