// @slow

import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../../test/support/access.ts';
import type { Plan } from '../../../contract/index.ts';
import { isInProgress } from '../../../model/index.ts';

const SHOP = '/ruche/v1/stacks/shop';
const GiB = 2 ** 30;
const Labels = inStack('shop');
const stack = (...specs: object[]) => ({ Services: specs.map((Spec) => ({ Spec })) });
const web = (container = {}, task = {}, rest = {}) => ({ ...stackService('shop_web', container, task), ...rest });
const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } });
const reserving = (MemoryBytes: number) => ({ Resources: { Reservations: { MemoryBytes } } });

let api: AccessApi;
beforeEach(async () => {
  api = await startAccessApi();
});
afterEach(() => api.stop());

const plan = (body: object, query = ''): Promise<Plan> => api.root('POST', `${SHOP}/deploy?dry-run=true${query}`, body);

async function deploy(body: object): Promise<void> {
  await api.root('POST', `${SHOP}/deploy?plan=${(await plan(body)).Fingerprint}`, body);
  for (;;) {
    const { Revision } = await api.root('GET', `${SHOP}/deployment`);
    if (!isInProgress(Revision.State)) return expect(Revision.State).toBe('succeeded');
    api.clock.advance(1_000);
    await nextTurn();
  }
}

async function scaleManually(count: number): Promise<void> {
  const { Version, Spec } = await api.root('GET', '/services/shop_web');
  await api.root('POST', `/services/shop_web/update?version=${Version.Index}`, { ...Spec, ...replicas(count) });
}

test('lists the changed fields and the tasks that they affect', async () => {
  const Ports = [80, 81].map((TargetPort) => ({ TargetPort, PublishedPort: 8000 + TargetPort }));
  const changed = web({ Args: ['sleep', '1 h'], StopSignal: 'INT' }, reserving(GiB), {
    ...replicas(3),
    EndpointSpec: { Ports },
  });
  const [change] = (await plan(stack(changed))).Changes;
  expect(change?.Tasks).toEqual({ Started: 2, Replaced: 1, Stopped: 0 });
  expect(change?.Fields.map(({ Field, Before, After }) => [Field, Before, After]).sort()).toEqual([
    ['command', 'sleep 1000', "sleep '1 h'"],
    ['deploy.labels.ruche.startup', undefined, 'compose'],
    ['deploy.replicas', '1', '3'],
    ['deploy.resources.reservations.memory', undefined, '1 GiB'],
    ['ports', undefined, '8080-8081:80-81/tcp'],
    ['stop_signal', undefined, 'INT'],
  ]);
  expect((await plan(stack(web({}, {}, replicas(2))))).Changes[0]?.Tasks).toEqual({
    Started: 1,
    Replaced: 0,
    Stopped: 0,
  });
});

test('hides variables and driver options unless asked, and never has the content of a secret', async () => {
  const VolumeOptions = {
    DriverConfig: { Name: 'local', Options: { type: 'cifs', device: '//nas/share', o: 'password=hunter1' } },
  };
  const container = {
    Env: ['KEY=hunter2'],
    Mounts: [{ Type: 'volume', Source: 'shop_share', Target: '/share', VolumeOptions }],
    Secrets: [{ SecretName: 'shop_data', File: { Name: 'key' } }],
  };
  const body = {
    ...stack(web(container, { LogDriver: { Name: 'json-file', Options: { tag: 'hunter3' } } })),
    Secrets: [{ Name: 'shop_data', Labels, Data: btoa('topsecret') }],
  };
  const hidden = await plan(body);
  expect(JSON.stringify(hidden)).not.toMatch(/hunter|confidential/);
  expect(hidden.Changes[0]?.Fields).toContainEqual({ Field: 'environment.KEY', Action: 'change', Redacted: true });
  expect(hidden.Objects).toEqual([{ Kind: 'secret', Name: 'shop_data', Action: 'update', Version: 'shop_data.v2' }]);
  const shown = JSON.stringify(await plan(body, '&show-values=true'));
  expect(shown.match(/hunter\d/g)?.sort()).toEqual(['hunter1', 'hunter2', 'hunter3']);
  expect(shown).not.toMatch(new RegExp(`topsecret|${btoa('topsecret')}`));
  const viewer = await api.user('vera', { Role: 'viewer', Stack: 'shop' });
  expect((await api.send(viewer, 'POST', `${SHOP}/deploy?dry-run=true&show-values=true`, body)).status).toBe(403);
});

test('shows manual changes, and does not apply a plan that is older than one', async () => {
  const Networks = [{ Name: 'shop_new', Driver: 'overlay', Labels }];
  const body = (User: string) => ({ ...stack(web({ User }, { Networks: [{ Target: 'shop_new' }] })), Networks });
  await deploy(body('a'));
  const { Fingerprint, ManualChanges } = await plan(body('b'));
  expect(ManualChanges).toEqual([]);
  await scaleManually(2);
  await expect(api.root('POST', `${SHOP}/deploy?plan=${Fingerprint}`, body('b'))).rejects.toThrow('since the plan');
  expect(await plan(body('a'))).toMatchObject({
    ManualChanges: [{ Name: 'shop_web', Fields: [{ Field: 'deploy.replicas', Before: '1', After: '2' }] }],
    Changes: [{ Tasks: { Stopped: 1 }, Fields: [{ Before: '2', After: '1', OverwritesManual: true }] }],
  });
});

test('says that an update starts with a canary, and the progress says when it waits', async () => {
  const withCanary = (User: string) =>
    web({ User }, {}, { ...replicas(3), Labels: { ...Labels, 'ruche.update.canary': '1' } });
  await deploy(stack(web({}, {}, replicas(3))));
  expect(await plan(stack(withCanary('b')))).toMatchObject({
    Changes: [{ Rollout: { Canary: 1 } }],
    Fit: { State: 'fits' },
  });
  await api.root('POST', `${SHOP}/deploy`, stack(withCanary('b')));
  const progress = async () => {
    api.clock.advance(2_000);
    return (await api.root('GET', `${SHOP}/deployment`)).Services;
  };
  await expect.poll(progress, { timeout: 30_000 }).toMatchObject([{ AwaitsPromotion: true, Ready: 1 }]);
});

test('warns when a mount gets another source, and when a volume is no longer used', async () => {
  const volume = { Type: 'volume', Source: 'shop_db', Target: '/data', VolumeOptions: { Labels } };
  await deploy({ ...stack(web({ Mounts: [volume] })), AllowsEmptyVolumes: true });
  const warnings = async (...specs: object[]) =>
    (await plan({ ...stack(...specs), AllowsEmptyVolumes: true })).DataWarnings;
  expect(await warnings(web({ Mounts: [{ Type: 'bind', Source: '/srv', Target: '/data' }] }))).toEqual([
    'shop_web: /data changes from the volume shop_db on vm to the host path /srv, and the data is not copied',
  ]);
  expect(await warnings(stackService('shop_new'))).toEqual([expect.stringContaining('no longer uses it')]);
  expect(await warnings(stackService('shop_new', { Mounts: [volume] }))).toEqual([]);
});

test('predicts whether services, jobs and the extra task of a start-first update fit', async () => {
  const large = (User: string, Order: string) => web({ User }, reserving(5 * GiB), { UpdateConfig: { Order } });
  await deploy(stack(large('a', 'stop-first')));
  const predict = async (...specs: object[]) => (await plan(stack(...specs))).Fit;
  expect(await predict(large('b', 'stop-first'))).toEqual({ State: 'fits', Unplaced: [] });
  expect((await plan(stack(large('b', 'start-first')))).Warnings).toEqual([expect.stringContaining('old task first')]);
  expect(await predict(web({}, reserving(9 * GiB), { UpdateConfig: { Order: 'start-first' } }))).toMatchObject({
    State: 'does-not-fit',
    Unplaced: [{ Service: 'shop_web', Reason: expect.stringContaining('insufficient') }],
  });
  const job = (bytes: number) => ({ ...stackService('shop_job', {}, reserving(bytes)), Mode: { ReplicatedJob: {} } });
  expect(await predict(job(GiB), large('a', 'stop-first'))).toMatchObject({ State: 'fits' });
  expect(await predict(job(4 * GiB), large('a', 'stop-first'))).toMatchObject({ Unplaced: [{ Service: 'shop_job' }] });
});
