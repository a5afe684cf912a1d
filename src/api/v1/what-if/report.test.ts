import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { MemberWorld } from '../../../../test/support/control/member-world.ts';
import { web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { Forecast, type Scenario } from '../../../control/index.ts';
import { runInSlices } from '../slices.ts';
import { DomainAnalysis } from './domains.ts';
import { describePrediction } from './report.ts';
import { predictWithStandbys } from './standbys.ts';

async function risksOf({ view, clock }: World, scenario: Scenario) {
  const { signal } = new AbortController();
  const forecast = await runInSlices(Forecast.of(view, clock.now(), new SeededRandom(1)), signal);
  const prediction = await runInSlices(
    predictWithStandbys(forecast, scenario, { now: clock.now(), responses: new Map() }),
    signal,
  );
  return describePrediction(forecast.view, scenario, prediction, new DomainAnalysis(view, view), undefined).Risks;
}

test('a service with a primary survives one node but not two, and its budget blocks a second drain', async () => {
  const world = new MemberWorld(1);
  world.run(60);
  const [first, second] = [world.nodeOf(1), world.nodeOf(2)];
  const continues = [{ Critical: false, Message: 'shop_db continues with 2 of its 3 members' }];
  expect(await risksOf(world, { lose: [first] })).toMatchObject(continues);
  expect(await risksOf(world, { drain: [first] })).toMatchObject(continues);
  expect(await risksOf(world, { lose: [first, second] })).toMatchObject([{ Kind: 'down', Critical: true }]);
  world.loseNode(second);
  world.run(60);
  expect(await risksOf(world, { drain: [first] })).toMatchObject([{ Kind: 'blocked' }]);
});

test('a single PostgreSQL is pointed to the recipe', async () => {
  const world = new World();
  world.addNodes(2);
  const ContainerSpec = { Image: 'postgres:17', Mounts: [{ Type: 'volume', Source: 'db', Target: '/data' }] } as const;
  const { ID } = world.createService(web(1, { TaskTemplate: { ContainerSpec } }));
  world.run(10);
  const risks = await risksOf(world, { lose: [world.assignedTask(ID).NodeID] });
  expect(risks).toMatchObject([{ Kind: 'data', Fix: expect.stringContaining('ruche recipe add postgres') }]);
});
