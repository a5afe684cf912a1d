import { expect, test } from 'vitest';
import { job, Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { STACK_LABEL } from '../../../model/index.ts';
import { allRecords } from './records.ts';

const on = (alias: string, ...networks: string[]) => ({
  TaskTemplate: { Networks: networks.map((Target) => ({ Target, Aliases: [alias] })) },
});
const Networks = [{ Name: 'shop_default', Labels, Driver: 'overlay' }];

function worldWithSharedNetwork() {
  const world = new StackWorld();
  const { ID } = world.createNetwork({ Name: 'shared' });
  const addService = (stack: string, key: string) => {
    const TaskTemplate = { ...on(key, ID).TaskTemplate, ContainerSpec: { Image: 'app:1' } };
    world.createService({ Name: `${stack}_${key}`, Labels: { [STACK_LABEL]: stack }, TaskTemplate });
  };
  addService('bank', 'db');
  return { world, addService };
}

const countOwnersOfDb = ({ view }: StackWorld) =>
  [...allRecords(view)].filter(
    (record) => record.Kind === 'service' && record.Stack === 'shop' && record.Names.includes('db'),
  ).length;

test('a stack has the name of a service from the start of its deployment until the end of its removal', () => {
  const { world } = worldWithSharedNetwork();
  world.agents.setBehavior('worker:1', { stopMs: 8_000 });
  world.start(
    [
      job('init', 'job:1'),
      service('db', 'db:1', { ...on('db', 'shop_default'), after: { init: 'completed' } }),
      service('worker', 'worker:1', on('worker', 'shop_default', 'shared')),
    ],
    { Networks },
  );
  expect([world.view.byName('service', 'shop_db').length, countOwnersOfDb(world)]).toEqual([0, 1]);
  world.finish(() => expect(countOwnersOfDb(world)).toBeGreaterThan(0));
  expect(countOwnersOfDb(world)).toBe(1);

  world.submit({ kind: 'removal', stack: 'shop' });
  world.run(4);
  expect([world.view.byName('service', 'shop_db').length, countOwnersOfDb(world)]).toEqual([0, 1]);
  world.run(30);
  expect(countOwnersOfDb(world)).toBe(0);
});

test('a plan asks once about a name that another stack has on a shared network, if a third one may use it', () => {
  const questionsIn = (world: StackWorld) => {
    const { questions } = world.start([service('db', 'db:1', on('db', 'shared'))]);
    world.finish();
    return questions.map(({ message }) => message).join();
  };
  expect(questionsIn(worldWithSharedNetwork().world)).not.toContain('also has the name');

  const { world, addService } = worldWithSharedNetwork();
  addService('reports', 'app');
  expect(questionsIn(world)).toContain('another stack also has the name db on the network shared');
  expect(questionsIn(world)).not.toContain('also has the name');
});
