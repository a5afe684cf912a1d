import { expect, test } from 'vitest';
import { stackOf } from '../../../../../../test/support/compose-model.ts';
import { OperationWorld } from '../../../../../../test/support/control/operation-world.ts';
import { stackRequestOf } from '../../../../../compose/index.ts';
import { dataMounts, isExclusive } from '../../../../../model/index.ts';
import { runToCompletion } from '../../../../runtime/steps.ts';
import { requestedRevision } from '../proposed-revision.ts';
import { acceptStackRequest } from '../request/accept-request.ts';
import { resolveNames } from '../request/resolve-names.ts';
import { withStandbyAdvice, withStandbyGroups } from './standby-groups.ts';

const LABEL = 'ruche.volume.standby';
const service = (volumes: string[], labels = {}) => ({ image: 'app:1', volumes, deploy: { labels } });
const app = service(['files:/files'], { [LABEL]: '10s' });

function plan(services: object, managers = 0) {
  const world = new OperationWorld();
  for (const { ID } of [...world.view.list('node')]) world.removeNode(ID);
  for (let count = 0; count < managers; count++) world.addNode({ role: 'manager' });
  const file = JSON.stringify({
    services,
    volumes: { data: {}, files: {}, cache: {}, other: {}, media: { external: true }, remote: { driver: 'rclone' } },
  });
  const request = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
  const context = { ...world.context, permissions: undefined, visible: () => world.view };
  const accepted = runToCompletion(acceptStackRequest('shop', request));
  const proposed = withStandbyGroups(
    resolveNames(requestedRevision(world.view, accepted.stack, accepted.services), accepted, context),
  );
  const { content, findings } = proposed;
  const advice = withStandbyAdvice(proposed)
    .findings.slice(findings.length)
    .map(({ message }) => message);
  const labeled = content.Services.filter(({ Spec }) => Spec.Labels?.[LABEL] === '10s');
  const leased = content.Services.map(({ Spec }) => Spec).filter(({ Labels }) => isExclusive(Labels));
  return {
    leased,
    copied: labeled.flatMap(({ Spec }) => dataMounts(Spec)),
    labeled: labeled.map(({ Spec }) => Spec.Name).sort(),
    notes: findings
      .filter(({ severity, isWarning }) => severity === 'note' && !isWarning)
      .map(({ message }) => message),
    warnings: findings.filter(({ isWarning }) => isWarning),
    advice,
  };
}

test('the label extends to the services with data that must run on the same node', () => {
  const { labeled, notes } = plan({
    app,
    worker: service(['files:/files:ro', 'cache:/cache']),
    db: service(['data:/data'], { 'ruche.placement.with': 'worker' }),
    reader: service(['files:/files:ro']),
    unrelated: service(['other:/other']),
  });
  expect(labeled).toEqual(['shop_app', 'shop_db', 'shop_worker']);
  expect(notes).toEqual([expect.stringContaining('The standby of shop_app also gets the data of')]);
});

test('a deployment is refused if such a service has data that no standby can have', () => {
  expect(() => plan({ app, worker: service(['files:/files', '/srv/cache:/cache']) })).toThrow(
    'must run beside shop_worker, which has data in a host path at /cache',
  );
});

test('with three managers, all members get leases, unless one prefers a manual failover', () => {
  const services = { app, reader: service(['files:/files:ro']), unrelated: service(['other:/other']) };
  const { leased, notes } = plan(services, 3);
  expect(leased.map(({ Name }) => Name)).toEqual(['shop_app', 'shop_reader']);
  expect(leased.map(({ UpdateConfig }) => UpdateConfig?.Order)).not.toContain('start-first');
  expect(notes).toEqual([expect.stringContaining('They stop while most managers are down')]);
  expect(plan(services, 2).leased).toEqual([]);
  const reader = service(['files:/files:ro'], { 'ruche.unreachable.action': 'keep' });
  expect(plan({ ...services, reader }, 3).leased).toEqual([]);
});

test('the plan names the volume of a plugin that a member without the label has', () => {
  const { warnings } = plan({ app, reader: service(['files:/files:ro', 'remote:/remote']) });
  expect(warnings).toMatchObject([{ subject: 'shop_reader', message: expect.stringContaining('no copy of /remote') }]);
});

test('the first plan on three nodes suggests a standby where it would work', () => {
  const services = { db: service(['data:/data']), legacy: service(['/srv/old:/old']), web: service([]) };
  expect(plan(services, 3).advice).toEqual([expect.stringMatching(/^shop_db: .*x-ruche: \{standby: 10s\}/)]);
  expect(plan(services, 2).advice).toEqual([]);
});

test('a volume that the group only reads becomes the data of one member, and stays read-only', () => {
  const { copied, warnings } = plan({
    app: service(['files:/files', 'other:/fonts:ro'], { [LABEL]: '10s' }),
    worker: service(['files:/files:ro', 'cache:/cache', 'other:/fonts:ro']),
  });
  expect(copied.filter(({ ReadOnly }) => ReadOnly)).toMatchObject([{ Source: 'shop_other' }]);
  expect(warnings).toEqual([]);
});

test('a group does not take along an external volume, or one that a global service reads', () => {
  const { copied, warnings } = plan({
    app: service(['files:/files', 'other:/fonts:ro', 'media:/media:ro'], { [LABEL]: '10s' }),
    agent: { ...service(['other:/fonts:ro']), deploy: { mode: 'global' } },
  });
  expect(copied).toMatchObject([{ Source: 'shop_files' }]);
  expect(warnings).toHaveLength(2);
});

test('the plan names a volume that only a member without data reads, unless it is ignored', () => {
  const mounts = ['files:/files:ro', 'other:/fonts:ro'];
  const message = expect.stringContaining('volume shop_other, which is only read');
  expect(plan({ app, reader: service(mounts) }).warnings).toMatchObject([{ subject: 'shop_reader', message }]);
  expect(plan({ app, reader: service(mounts, { 'ruche.volume.ignore': '/fonts' }) }).warnings).toEqual([]);
});
