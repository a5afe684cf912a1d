import { expect, test } from 'vitest';
import { web } from '../../../../test/support/control/specs.ts';
import { StandbyWorld } from '../../../../test/support/control/standby-world.ts';
import { Forecast, type Scenario } from '../../../control/index.ts';
import { STACK_LABEL } from '../../../model/index.ts';
import { runInSlices } from '../slices.ts';
import { DomainAnalysis } from './domains.ts';
import { describePrediction } from './report.ts';
import { predictWithStandbys } from './standbys.ts';

async function predict(world: StandbyWorld, scenario: Scenario, ageMs = 8_000) {
  const { view, clock, random } = world;
  const { signal } = new AbortController();
  const forecast = await runInSlices(Forecast.of(view, clock.now(), random), signal);
  const prediction = await runInSlices(predictWithStandbys(forecast, scenario, world.withCopy(ageMs)), signal);
  return describePrediction(forecast.view, scenario, prediction, new DomainAnalysis(view, view), undefined);
}

const goesDown = (fix: string) => ({ Survives: false, Risks: [{ Kind: 'data', Fix: expect.stringContaining(fix) }] });

test('a group continues on its standby, and loses writes only in a failure', async () => {
  const world = new StandbyWorld();
  world.addNode();
  world.createService(
    web(1, {
      Labels: { [STACK_LABEL]: 'shop', 'ruche.placement.with': 'shop_db', 'ruche.unreachable.action': 'stop' },
    }),
  );
  world.run(20);
  const arrives = { After: 1, Destinations: [{ ID: world.standby }] };
  const Services = [{ ...arrives, UsesStandby: true }, arrives];
  expect(await predict(world, { lose: [world.primary] })).toMatchObject({
    Survives: true,
    Services,
    Risks: [{ Kind: 'failover', Message: expect.stringContaining('the last 8 s') }],
  });
  expect(await predict(world, { drain: [world.primary] })).toMatchObject({ Services, Risks: [] });
});

test('a standby that lags or is lost too is not promoted', async () => {
  const world = new StandbyWorld();
  world.addNode();
  const both = [world.primary, world.standby];
  expect(await predict(world, { lose: [world.primary] }, 90_000)).toMatchObject(goesDown('a lag of 90 s'));
  expect(await predict(world, { lose: both })).toMatchObject(goesDown('is not ready'));
  expect(await predict(world, { drain: both })).toMatchObject(goesDown('would not take over'));
});

test('without a lease, the standby takes over only in a drain', async () => {
  const world = new StandbyWorld({ 'ruche.volume.standby': '10s' });
  expect(await predict(world, { lose: [world.primary] })).toMatchObject(goesDown('needs three managers'));
  expect(await predict(world, { drain: [world.primary] })).toMatchObject({ Risks: [] });
});

test('a service with data and no standby is pointed to the setting for its whole project', async () => {
  const world = new StandbyWorld({});
  expect(await predict(world, { lose: [world.primary] })).toMatchObject(goesDown('x-ruche: {standby: 10s}'));
});

test('a service with a lease stops with the quorum, although its node is up', async () => {
  const world = new StandbyWorld();
  const ManagerStatus = { Reachability: 'reachable', Addr: '192.0.2.1:2377' } as const;
  const manager = { ...world.addNode({ role: 'manager' }), ManagerStatus };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'node', object: manager }] }]);
  expect(await predict(world, { lose: [manager.ID] })).toMatchObject({
    Services: [{ Name: 'shop_db', After: 0 }],
    Risks: [
      { Kind: 'quorum', Fix: expect.stringMatching(/--role manager host\d+/) },
      { Kind: 'down', Fix: 'Keep the quorum.' },
    ],
  });
});

test('a drain does not count on a standby that fails to store its copy', async () => {
  const world = new StandbyWorld();
  world.changeRecord({ Standby: { NodeID: world.standby, PassError: 'the volume pool is full', IsAtFault: true } });
  expect(await predict(world, { drain: [world.primary] })).toMatchObject(goesDown('the volume pool is full'));
});
