// @slow

import { expect, test } from 'vitest';
import { imageOf, ReleaseWorld } from '../../../../../test/support/control/release-world.ts';
import {
  type App,
  appAt,
  editProject,
  initialProject,
  isBroken,
  type Project,
  URLS,
  warnsAbout,
} from '../../../../../test/support/ingress/random-releases.ts';
import { isFastTier, randomCases, repetitions } from '../../../../../test/support/tier.ts';
import { isAutoscaled, servedRoutes } from '../../../../model/index.ts';
import { servicesOfStack } from '../revisions/lookup.ts';

const SEED_COUNT = randomCases(isFastTier ? 10 : repetitions(600));
const SEEDS = Array.from({ length: Number(process.env.ROUTE_SEEDS ?? SEED_COUNT) }, (_, index) => index + 1);
const RELEASES = 5;

function expectedResponse(project: Project, url: string): string {
  const app = appAt(project, url);
  return app === undefined ? '404' : `${app.key} ${imageOf(app)}`;
}

/**
 * Requests may wait without a warning if their service stops first. They may then fail only if its new task crashes.
 *
 * @param versions The application that serves the URL, before and after the release.
 */
function needsWarning(responses: readonly string[], versions: ReadonlyArray<App | undefined>): boolean {
  const stopsFirst = versions.some((app) => app?.stopsFirst);
  const crashes = versions.some((app) => app?.defect === 'crash');
  return responses.some((response, index) => {
    if (response === 'waits') return !stopsFirst;
    if (response === '503') return !(crashes && responses[index - 1] === 'waits');
    return response === '404';
  });
}

/** Returns what must not depend on the history of a stack. */
function stateOf(world: ReleaseWorld) {
  const services = Array.from(servicesOfStack(world.view, 'shop'), ([name, service]) => {
    const { ID, Spec, Endpoint, Internal } = service;
    const hasFixedCount = !isAutoscaled(Spec) && name !== 'shop_mail';
    const state = {
      labels: Spec.Labels,
      container: Spec.TaskTemplate?.ContainerSpec,
      routes: servedRoutes(service),
      ports: Endpoint?.Ports ?? [],
      unfinished: Internal.RouteTransfer ?? Internal.Canary,
      tasks: hasFixedCount ? world.running(ID).length : undefined,
    };
    return [name, state];
  });
  return Object.fromEntries(services);
}

test.each(SEEDS)(
  'random releases fail no request without a warning, and end like a first deployment (seed %i)',
  (seed) => {
    const world = new ReleaseWorld(seed);
    const { random } = world;
    let current = initialProject();
    world.release(current);
    world.finish();
    for (let version = 1; version <= RELEASES; version++) {
      const next = editProject(current, version, random);
      world.agents.setBehavior('job:bad', { exitsAfterMs: 1 + random.below(30_000), exitCode: 1 });
      if (random.below(10) === 0) world.breakMail();
      const served = URLS.filter((url) => appAt(current, url) !== undefined);
      world.watch(...served);
      const previous = world.record.Number;
      const plan = world.release(next);
      const load = random.below(2) * 1e8;
      const record = world.finish(() => world.autoscale(load));
      const context = JSON.stringify({ current, next, load, failure: record.Failure, notes: record.Notes });
      // A release that changes nothing leaves the record of the previous one.
      if (record.Number !== previous || isBroken(next))
        expect(record.State, context).toBe(isBroken(next) ? 'rolled-back' : 'succeeded');
      for (const url of served) {
        if (needsWarning(world.responses(url), [appAt(current, url), appAt(next, url)]))
          expect(warnsAbout(plan, url, current, next), `${url} ${world.responses(url)} ${context}`).toBe(true);
      }
      if (!isBroken(next)) current = next;
      for (const url of URLS) expect(world.get(url), `${url} ${context}`).toBe(expectedResponse(current, url));
    }
    const first = new ReleaseWorld();
    first.release(current);
    first.finish();
    world.run(5);
    expect(stateOf(world)).toEqual(stateOf(first));
    expect(world.quarantined).toEqual([]);
  },
);
