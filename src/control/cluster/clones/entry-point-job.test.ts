// @slow

import { expect, test } from 'vitest';
import { routed } from '../../../../test/support/control/route-world.ts';
import { SiteWorld } from '../../../../test/support/control/site-world.ts';
import { job, type RequestedService } from '../../../../test/support/control/stack-world.ts';
import { type Clone, cloneId, isCloneOutcome } from '../../../model/index.ts';
import { runToCompletion } from '../../runtime/steps.ts';
import {
  acceptStackRequest,
  type ExaminationPlan,
  planDeployment,
  unrestrictedCaller,
} from '../../stacks/deployment/index.ts';
import { rehearsalCheckJob } from './entry-point-job.ts';
import { findRehearsal, planRehearsal } from './plans.ts';
import { cloneCreation, statusUpdate } from './records.ts';

const names = { Name: 'shop--clone-0a1b2c', Stack: 'shop' };
const web = (image: string) => routed('web', image, ['a.test/']);

/** Deploys `running`, and returns the status of the rehearsal of `Services`. */
function rehearse(running: RequestedService[], Services: RequestedService[], spec: Partial<Clone['Spec']> = {}) {
  const world = new SiteWorld();
  for (const image of ['bad:1', 'bad:2']) world.agents.setBehavior(image, { respond: () => 500 });
  world.agents.setBehavior('gone:1', { respond: () => 404 });
  world.agents.setBehavior('late:1', { respond: (_path, ageMs) => (ageMs < 50_000 ? 503 : 200) });
  expect(world.deploy(running).State).toBe('succeeded');

  const accepted = runToCompletion(acceptStackRequest('shop', { Services }));
  const Pin = { Source: 'registry', Digest: `sha256:${'a'.repeat(64)}` } as const;
  const pinned = { ...accepted, services: accepted.services.map((each) => ({ ...each, Pin })) };
  const request = { kind: 'deploy', accepted: pinned, sent: { Services } } as const;
  const plan = planDeployment(world.view, request, { ...world.context, caller: unrestrictedCaller() });
  const rehearsal = findRehearsal(plan, true) ?? expect.unreachable();
  const planned = planRehearsal(world.view, names, rehearsal, { snapshots: [], obstacles: new Map() });
  const creation = { spec: { ...names, Purpose: 'rehearsal', ...spec }, planned, hasLease: false } as const;
  world.apply([cloneCreation(world.view, creation, world.now)]);
  const id = cloneId(names.Name);
  const clone = () => world.view.get('clone', id) ?? expect.unreachable();
  world.apply([statusUpdate(clone(), { State: 'preparing' })]);

  const checks = rehearsalCheckJob(() => expect.unreachable());
  for (let seconds = 0; !isCloneOutcome(clone().Status.State); seconds++) {
    expect(seconds).toBeLessThan(200);
    world.run(1);
    const input = checks.input(world.view, id) as ExaminationPlan | undefined;
    const outcome = input && ({ kind: 'succeeded', result: world.examine(input) } as const);
    world.commit(outcome && checks.record(world.view, id, outcome, world.context));
  }
  return clone().Status;
}

test.each([
  ['web:1', 'web:2', 'passed', undefined],
  ['web:1', 'late:1', 'passed', undefined],
  ['bad:1', 'web:2', 'passed', undefined],
  ['web:1', 'bad:1', 'failed', 'GET a.test/ worked in the previous release, and now fails: HTTP status 500'],
  ['late:1', 'gone:1', 'failed', '--accept-status 404'],
  ['bad:1', 'bad:2', 'inconclusive', 'GET a.test/ works with neither release in a clone'],
])('the rehearsal of a site from %s to %s is %s', (before, after, state, message) => {
  const { State, Message } = rehearse([web(before)], [web(after)]);
  expect([State, Message]).toEqual([state, message && expect.stringContaining(message)]);
});

test('a rehearsal passes with an accepted status', () => {
  expect(rehearse([web('web:1')], [web('bad:1')], { AcceptedStatus: 500 }).State).toBe('passed');
});

test('a rehearsal names the changed services that it does not run', () => {
  const { Notes } = rehearse([job('migrate', 'job:1'), web('web:1')], [job('migrate', 'job:2'), web('bad:1')]);
  expect(Notes).toEqual(['The release also changes shop_web, which the rehearsal neither runs nor checks.']);
});
