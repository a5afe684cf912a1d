import type { RequestOptions } from 'node:https';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { withSyncedStandby } from '../../../../test/support/control/copies.ts';
import { activeOperations, findOperation, listOperations } from '../../../control/index.ts';
import {
  type BackupSnapshot,
  type NodeId,
  Permissions,
  type ReportedSnapshot,
  VOLUME_CLAIM_LABEL,
  type VolumeRecord,
} from '../../../model/index.ts';
import { backupWarnings } from '../../../status/backups.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { invalid } from '../../http/errors.ts';
import type { VolumesPort } from '../../volumes-port.ts';

const REPOSITORY = '/ruche/v1/backup-repository';

let api: AccessApi;
let operator: RequestOptions;
let viewer: RequestOptions;
let snapshots: BackupSnapshot[] = [];
let localSnapshots: ReportedSnapshot[] = [];
let forged: ReportedSnapshot[] = [];

const volumes: VolumesPort = {
  readChainState: () => expect.unreachable(),
  compareFiles: () => expect.unreachable(),
  serveTransfer: () => expect.unreachable(),
  checkVolumes: async () => [{ problem: 'missing' }],
  forgetVolume: async () => undefined,
  ulimitCeilings: async () => ({}),
  findPaths: async () => [],
  findDatabases: async () => [],
  tryLogin: async () => 'unknown',
  hasChangedSince: () => expect.unreachable(),
  readManifest: async () => ({ entries: [], layers: [] }),
  adoptAnonymous: async () => false,
  async stageImport(_node, _staging, _size, archive) {
    if ((await text(archive)) !== 'archive') throw invalid('unexpected EOF');
    return '1-1';
  },
  async *exportVolume(_node, { Labels }) {
    yield Buffer.from(JSON.stringify(Labels));
  },
  takeSnapshots: async () => localSnapshots.slice(0, 1),
  describeStandby: () => expect.unreachable(),
  readStandbys: async () => new Map(),
  listLocalSnapshots: async (nodeId) => {
    if (nodeId === 'down-host') throw invalid('it is down');
    if (nodeId === 'forging-host') return forged;
    return ['pool-host', 'former-host'].includes(nodeId) ? localSnapshots : [];
  },
  async *readLocalSnapshot(_node, id) {
    yield Buffer.from(`content of ${id}`);
  },
  purgeCopies: async () => [],
  removeRecorded: async (name) => name === 'blog_data',
  prune: async () => undefined,
  findStrandedWrites: async (id) => (id === 'writer' ? 'volume shop_data can fail over to its standby' : undefined),
  isRequired: async (name) => name === 'shop_data',
  listVolumes: async (nodeId) => [
    ...(nodeId === 'damaged-host' ? [{ Name: 'ruche-trash-s7', Driver: 'local' }] : []),
    { Name: 'shop_data', Driver: 'local', Stack: 'shop' },
    { Name: 'blog_data', Driver: 'local', Stack: 'blog' },
    { Name: 'loose', Driver: 'local' },
  ],
  openRepository: async () => true,
  listSnapshots: async () => snapshots,
  findRecentListing: () => undefined,
  listsProjectFiles: async (_access, { ID }) => ID !== 'without-list',
  async *readSnapshot(_access, { ID }) {
    yield Buffer.from(`content of ${ID}`);
  },
};

const mount = (Source: string) => ({
  Type: 'volume',
  Source,
  Target: '/data',
  VolumeOptions: { Labels: inStack('shop') },
});
const view = () => api.swarm.manager()?.view() ?? expect.unreachable();
const restore = (body: object) =>
  api.send(operator, 'POST', '/ruche/v1/volume-operations/restore', { Snapshots: ['own'], ...body });
const exportStatus = async (id: string) =>
  (await api.send(operator, 'POST', `/ruche/v1/snapshots/${id}/export`)).status;

async function addWorker(Hostname: string, Availability: 'active' | 'pause' | 'drain' = 'active'): Promise<void> {
  const [node = expect.unreachable()] = view().list('node');
  const { ManagerStatus: _status, ...worker } = node;
  const Spec = { ...node.Spec, Availability };
  const object = { ...worker, ID: Hostname as NodeId, Spec, Description: { ...node.Description, Hostname } };
  const creation = { preconditions: [], changes: [{ kind: 'put', table: 'node', object } as const] };
  await api.swarm.manager()?.update(() => creation, new AbortController().signal);
}

beforeAll(async () => {
  api = await startAccessApi(undefined, { volumes });
  operator = await api.user('ada', { Role: 'operator', Stack: 'shop' });
  viewer = await api.user('bob', { Role: 'viewer', Stack: 'shop' });
  await api.deploy(stackService('shop_db', { Mounts: [mount('shop_data')] }));
  await api.deploy(stackService('shop_root', { Mounts: [mount('shop_keys')], CapabilityAdd: ['SYS_ADMIN'] }));
  await api.deploy(stackService('blog_reader', { Mounts: [mount('shop_shared')] }));
  const S3 = { AccessKeyID: 'id', SecretAccessKey: 'confidential-key' };
  await api.root('POST', REPOSITORY, { Location: 's3:example.com/bucket', Password: 'confidential-password', S3 });
  const [node] = view().list('node');
  const own = {
    ...({
      ID: 'own',
      Time: view().cluster()?.UpdatedAt ?? '',
      Kind: 'files',
      Path: '/shop_data.tar',
      SizeBytes: 1,
    } as const),
    ...{ ClusterID: view().cluster()?.ID ?? '', NodeID: node?.ID ?? '', Hostname: 'vm' },
    ...{ Stack: 'shop', Service: 'shop_db', Slot: 1, Volume: 'shop_data' },
  };
  snapshots = [
    own,
    { ...own, ID: 'blog', Stack: 'blog' },
    { ...own, ID: 'other-cluster', ClusterID: 'other' },
    { ...own, ID: 'cluster-state', Kind: 'cluster' },
    { ...own, ID: 'privileged', Service: 'shop_root' },
    { ...own, ID: 'foreign-volume', Service: 'shop_removed', Volume: 'loose' },
  ];
}, 60_000);
afterAll(() => api.stop());

test('never returns or records the credentials, and keeps them when only the retention changes', async () => {
  const changed = await api.root('POST', REPOSITORY, { Location: 's3:example.com/bucket', Retention: { Daily: 1 } });
  expect(changed.Retention).toMatchObject({ Daily: 1, Weekly: 4 });
  const audit = await api.root('GET', '/ruche/v1/audit');
  expect(JSON.stringify(audit)).toContain('backupRepository.update');
  expect(JSON.stringify([changed, audit, await api.root('GET', REPOSITORY)])).not.toContain('confidential');
  expect(view().get('backupRepository', 'backup-repository')?.Internal.Credentials.Password).toBe(
    'confidential-password',
  );
  await expect(api.root('POST', REPOSITORY, { Location: 's3:attacker.example/bucket' })).rejects.toThrow();
  expect((await api.send(operator, 'GET', REPOSITORY)).status).toBe(403);
});

test("shows operators only their stacks' snapshots of this cluster, and viewers none", async () => {
  const { body } = await api.send(operator, 'GET', '/ruche/v1/snapshots');
  expect(body.map(({ ID }: BackupSnapshot) => ID)).toEqual(['own', 'privileged', 'foreign-volume']);
  expect((await api.send(viewer, 'GET', '/ruche/v1/snapshots')).status).toBe(403);
});

test("lets an operator give up only the volumes of their stack's unprivileged services", async () => {
  await expect.poll(() => view().count('volumeRecord')).toBe(3);
  const plan = async (user: typeof operator, action: string, Name: string) =>
    (await api.send(user, 'POST', `/ruche/v1/volume-records/${action}`, { Name })).status;
  expect(await plan(viewer, 'reset', 'shop_data')).toBe(403);
  expect(await plan(operator, 'reset', 'shop_data')).toBe(200);
  expect(await plan(operator, 'remove', 'shop_data')).toBe(409);
  for (const action of ['reset', 'remove']) {
    for (const name of ['shop_keys', 'shop_shared']) expect(await plan(operator, action, name)).toBe(403);
    for (const name of ['blog_data', 'loose']) expect(await plan(operator, action, name)).toBe(404);
  }
});

test('refuses to delete required data through the Engine API, even by force', async () => {
  const admin = await api.user('alice', { Role: 'admin' });
  const remove = (path: string) => api.send(admin, 'DELETE', `/volumes/${path}`);
  expect(await remove('shop_data?force=1')).toMatchObject({
    status: 409,
    raw: expect.stringMatching(/volume is in use.*ruche volume rm shop_data/),
  });
  expect((await remove('loose')).status).not.toBe(409);
  expect((await remove('blog_data')).status).toBe(204);
});

test('refuses to start a standalone container whose writes could be left behind', async () => {
  const admin = await api.user('carol', { Role: 'admin' });
  for (const action of ['start', 'restart'])
    expect(await api.send(admin, 'POST', `/containers/writer/${action}`)).toMatchObject({
      status: 409,
      raw: expect.stringMatching(/standby.*ruche run/),
    });
});

test("hides the backups of a removed stack from whoever gets the stack's name later", async () => {
  const now = new Date(api.clock.now()).toISOString();
  const all = snapshots;
  const [own = expect.unreachable()] = all;
  const ServiceID = view().byName('service', 'shop_db')[0]?.ID ?? expect.unreachable();
  snapshots = [
    { ...own, ID: 'of-removed', Time: now, VolumeIDs: ['removed-record'] },
    { ...own, ID: 'of-live', Time: now, ServiceID },
  ];
  onTestFinished(() => {
    snapshots = all;
  });
  api.clock.advance(1_000);
  const successor = await api.user('dave', { Role: 'operator', Stack: 'shop' });
  const exported = (user: RequestOptions) =>
    Array.fromAsync(
      snapshots,
      async ({ ID }) => (await api.send(user, 'POST', `/ruche/v1/snapshots/${ID}/export`)).status,
    );
  expect(await exported(operator)).toEqual([200, 200]);
  expect(await exported(successor)).toEqual([404, 200]);
});

test('exports a snapshot only to a user who could read the data from its task', async () => {
  const statuses = [];
  for (const { ID } of snapshots) statuses.push(await exportStatus(ID));
  expect(statuses).toEqual([200, 404, 404, 404, 403, 403]);
});

test("lists only the volumes of a user's stacks, whichever node the request names", async () => {
  const { body } = await api.send(viewer, 'GET', '/ruche/v1/volumes?node=vm');
  expect(body.Volumes).toMatchObject([{ Name: 'shop_data', Services: ['shop_db'] }]);
});

test.each([
  ['a volume of another stack', { Name: 'blog_data' }],
  ['the volume of a service with more privileges', { Name: 'shop_keys' }],
  ['a volume that another stack uses', { Name: 'shop_shared' }],
  ['the snapshot of a service with more privileges', { Snapshots: ['privileged'], Name: 'shop_copy' }],
])('denies an operator a restore that involves %s', async (_what, body) => {
  const { status, raw } = await restore({ ...body, Confirmed: true });
  expect([status, raw.includes('blog_reader')]).toEqual([403, false]);
});

test('starts a restore that replaces data only with a confirmation, and makes the node check the claim', async () => {
  expect((await restore({ DryRun: true })).body).toMatchObject({ NeedsConfirmation: true, Restarted: ['shop_db.1'] });
  expect((await restore({})).status).toBe(400);
  expect(listOperations(view()).length).toBe(0);
  const { ID } = (await restore({ Confirmed: true })).body;
  expect(findOperation(view(), ID)?.Spec.Volumes[0]?.Volume.Labels).toHaveProperty([VOLUME_CLAIM_LABEL]);
  const stranger = await api.user('eve', { Role: 'operator', Stack: 'blog' });
  expect((await api.send(stranger, 'POST', `/ruche/v1/volume-operations/${ID}/cancel`)).status).toBe(404);
  expect((await api.send(operator, 'POST', `/ruche/v1/volume-operations/${ID}/cancel`)).body.Phase).toBe('failed');
});

test.each(['drain', 'pause'] as const)(
  'lets only an administrator restore to a node with the availability %s',
  async (state) => {
    await addWorker(state, state);
    const body = { Snapshots: ['own'], Name: 'shop_copy', Node: state, DryRun: true };
    const { status, raw } = await restore(body);
    expect([status, raw]).toEqual([403, expect.stringContaining(`its availability is ${state}`)]);
    expect(await api.root('POST', '/ruche/v1/volume-operations/restore', body)).toMatchObject({ Hostname: state });
  },
);

test('lets an operator back up only the services that they could enter', async () => {
  const backUp = async (name: string) =>
    (await api.send(operator, 'POST', `/ruche/v1/services/${name}/backup`, {})).status;
  expect([await backUp('shop_db'), await backUp('shop_root'), await backUp('blog_reader')]).toEqual([200, 403, 404]);
});

test('reports an overdue backup in the status of its stack only', async () => {
  const spec = stackService('blog_db');
  const Labels = { ...spec.Labels, 'ruche.backup.schedule': '* * * * *' };
  await expect(api.root('POST', '/services/create', { ...spec, Labels })).rejects.toThrow();
  await api.root('POST', '/services/create', { ...spec, Labels: { ...Labels, 'ruche.backup.command': 'dump' } });
  const later = (api.swarm.manager()?.storeNow() ?? 0) + 3_600_000;
  expect(backupWarnings(view(), later, undefined).problems).toMatchObject([
    { Stack: 'blog', Message: expect.stringContaining('the backup of blog_db is overdue') },
  ]);
  expect(backupWarnings(view(), later, new Permissions([{ Role: 'viewer', Stack: 'shop' }])).problems).toEqual([]);
});

test('serves the transfer route to no user, not even an administrator', async () => {
  const admin = await api.user('root', { Role: 'admin' });
  const client = { headers: { ...admin.headers, connection: 'Upgrade', upgrade: 'tcp' } };
  expect((await api.send(client, 'POST', '/ruche/volume-transfer')).status).toBe(404);
});

test('exports a volume only to an operator who could mount it, and only with a confirmation', async () => {
  const download = (query: string, user = operator) => api.send(user, 'POST', `/ruche/v1/volume-export?${query}`);
  const denied = await Array.fromAsync(['shop_keys', 'shop_shared', 'blog_data', 'loose'], (name) =>
    download(`name=${name}&confirmed=true`),
  );
  expect(denied.map(({ status }) => status)).toEqual([403, 403, 404, 404]);
  expect((await download('name=shop_data&confirmed=true', viewer)).status).toBe(403);
  expect((await download('name=shop_data')).status).toBe(400);
  expect((await download('name=shop_data&confirmed=true')).body).toHaveProperty([VOLUME_CLAIM_LABEL]);
});

describe('an import', () => {
  const upload = (query: string, body = 'archive', user = operator) =>
    api.send(user, 'PUT', `/ruche/v1/volume-operations/import?${query}`, body);

  test.each([
    ['name=blog_new&stack=blog&node=vm', 403],
    ['name=blog_data&stack=shop&node=vm', 403],
    ['name=blog_new&stack=shop&node=vm', 403],
    ['name=loose&node=vm', 403],
    ['name=shop_keys', 403],
    ['name=shop_shared', 403],
    ['name=shop_new&stack=shop&node=drain', 403],
    ['name=shop_/../x&stack=shop&node=vm', 400],
  ])('by an operator with %s gets the status %i', async (query, status) => {
    expect((await upload(`${query}&confirmed=true`)).status).toBe(status);
  });

  test('needs the operator role, and a confirmation to replace data', async () => {
    expect((await upload('name=shop_data&confirmed=true', 'archive', viewer)).status).toBe(403);
    expect((await upload('name=shop_data')).raw).toContain('must be confirmed');
  });

  test('can be repeated right after a failure, and makes the node check the claim', async () => {
    const query = 'name=shop_new&stack=shop&node=vm';
    expect((await upload(query, 'arch')).raw).toContain('unexpected EOF');
    const { ID, Phase } = (await upload(query)).body;
    expect(Phase).toBe('stopping');
    expect(findOperation(view(), ID)?.Spec.Volumes[0]?.Volume.Labels).toHaveProperty([VOLUME_CLAIM_LABEL]);
    await api.root('POST', `/ruche/v1/volume-operations/${ID}/cancel`);
  });
});

describe('a move', () => {
  const move = (Service: string, body: object = {}, client = operator) =>
    api.send(client, 'POST', '/ruche/v1/volume-operations/move', { Service, Node: 'other', ...body });

  beforeAll(async () => {
    await api.deploy(stackService('shop_writer', { Mounts: [mount('shop_shared')] }));
    await addWorker('other');
  });

  test.each([
    ['a service of another stack', 'blog_reader', 404],
    ['a service with more privileges', 'shop_root', 403],
    ['a volume that another stack uses', 'shop_writer', 403],
  ])('is denied to an operator for %s', async (_what, service, expected) => {
    const { status, raw } = await move(service, { Confirmed: true });
    expect([status, service === 'shop_writer' && raw.includes('blog_reader')]).toEqual([expected, false]);
  });

  test('needs a confirmation to replace a volume, and only the operators of its stack can cancel it', async () => {
    expect((await move('shop_db', { DryRun: true }, viewer)).status).toBe(403);
    expect((await move('shop_db', { DryRun: true })).body).toMatchObject({ NeedsConfirmation: true });
    expect([(await move('shop_db')).status, activeOperations(view()).length]).toEqual([400, 0]);
    const { ID } = (await move('shop_db', { Confirmed: true })).body;
    expect(findOperation(view(), ID)?.Spec.Volumes[0]?.Volume.Labels).toHaveProperty([VOLUME_CLAIM_LABEL]);
    expect(backupWarnings(view(), 0, undefined).notes).toEqual([
      { Stack: 'shop', Message: expect.stringContaining('a backup of shop_db is due or in progress') },
      { Stack: 'shop', Message: `move ${ID} of shop_db.1 to other is staging` },
    ]);
    const stranger = await api.user('mallory', { Role: 'operator', Stack: 'blog' });
    expect((await api.send(stranger, 'GET', '/ruche/v1/volume-operations')).body).toEqual([]);
    expect((await api.send(stranger, 'GET', '/ruche/v1/nodes/vm/data-replicas')).raw).not.toContain('shop_db');
    const cancel = (client: RequestOptions) => api.send(client, 'POST', `/ruche/v1/volume-operations/${ID}/cancel`);
    expect([(await cancel(stranger)).status, (await cancel(viewer)).status]).toEqual([404, 403]);
    expect((await cancel(operator)).body.Phase).toBe('failed');
    expect(JSON.stringify(await api.root('GET', '/ruche/v1/audit'))).toContain('shop_db.1 to other');
  });
});

describe('a dead node with required data', () => {
  const recover = (body: object) => api.root('POST', '/ruche/v1/nodes/dead/recovery', body);

  beforeAll(async () => {
    const Labels = { ...inStack('shop'), 'ruche.volume.affinity': 'require' };
    const directory = { Kind: 'data', Volume: 'shop_files', Path: './site', Image: `sha256:${'a'.repeat(64)}` };
    const container = {
      Mounts: [mount('shop_files')],
      Labels: { 'ruche.project.directories': JSON.stringify([directory]) },
    };
    const spec = { ...stackService('shop_site', container), Labels, Mode: { Replicated: { Replicas: 0 } } };
    const { ID: ServiceID } = await api.root('POST', '/services/create', spec);
    await addWorker('dead');
    const failure = (latest: View): Transaction => {
      const node = latest.get('node', 'dead') ?? expect.unreachable();
      const down = {
        ...node,
        Status: { State: 'down' },
        Spec: { Role: 'worker' },
        Internal: { ...node.Internal, Role: 'worker' },
      } as const;
      const [model = expect.unreachable()] = latest.find('volumeRecord', 'volume', 'shop_data');
      const record = { ...model, ID: 'files', Name: 'shop_files', NodeID: node.ID, Claims: [{ ServiceID, Slot: 1 }] };
      const changes = [
        { kind: 'put', table: 'node', object: down },
        { kind: 'put', table: 'volumeRecord', object: { ...record, IsRequired: true } },
      ] as const;
      return { preconditions: [], changes };
    };
    await api.swarm.manager()?.update(failure, new AbortController().signal);
  });

  test('is not removed without force', async () => {
    const { status, raw } = await api.send(await api.user('cleo', { Role: 'admin' }), 'DELETE', '/nodes/dead');
    expect([status, raw]).toEqual([409, expect.stringContaining('ruche node replace dead')]);
  });

  test.each([
    ['with-list', []],
    ['without-list', [expect.stringContaining("the project's files in ./site return to their state of")]],
  ])('has a plan that warns only if the snapshot %s brings back old files', async (ID, Warnings) => {
    const [own = expect.unreachable()] = snapshots;
    snapshots.push({ ...own, ID, Time: '1970-01-01T00:00:00Z', NodeID: 'dead', Volume: 'shop_files' });
    expect(await recover({ DryRun: true })).toMatchObject({ Items: [{ Snapshot: { ID } }], Warnings });
  });

  test('is not recovered from an older backup because the tags of the newest one are refused', async () => {
    const older = snapshots.at(-1) ?? expect.unreachable();
    const Problem = 'snapshot refused has format version 2';
    snapshots.push({ ...older, ID: 'refused', Time: '1970-01-02T00:00:00Z', Problem });
    await expect(recover({})).rejects.toThrow(Problem);
    expect(view().get('node', 'dead')).toBeDefined();

    snapshots.push({ ...older, ID: 'intact', Time: '1970-01-03T00:00:00Z' });
    expect(await recover({ DryRun: true })).toMatchObject({ Items: [{ Snapshot: { ID: 'intact' } }] });
  });
});

test('gives operators only the local snapshots of their own volumes, and those without a record as trash', async () => {
  await addWorker('pool-host');
  const { ID: NodeID, Version, CreatedAt, UpdatedAt } = view().get('node', 'pool-host') ?? expect.unreachable();
  const changes = ['shop', 'blog'].map((Stack) => {
    const object: VolumeRecord = {
      ID: `${Stack}-record`,
      Version,
      CreatedAt,
      UpdatedAt,
      Name: `${Stack}_pooled`,
      Stack,
      NodeID,
      Hostname: 'pool-host',
      Generation: 1,
      State: 'marked',
      Claims: [],
      IsRequired: true,
      IsPooled: true,
      Internal: { Revision: 0 },
    };
    return { kind: 'put', table: 'volumeRecord', object } as const;
  });
  await api.swarm.manager()?.update(() => ({ preconditions: [], changes }), new AbortController().signal);
  const times = { takenAt: 1, unchangedUntil: 1, expiresAt: 2 };
  const own = {
    id: 's1',
    volume: 'shop_pooled',
    recordId: 'shop-record',
    stack: 'shop',
    reason: 'manual',
    ...times,
  } as const;
  localSnapshots = [
    own,
    { ...own, id: 's2', volume: 'blog_pooled', recordId: 'blog-record' },
    { ...own, id: 's3', recordId: 'earlier' },
    { ...own, id: 's5', volume: 'blog_pooled', recordId: 'earlier', stack: 'blog' },
    { ...own, id: 's6', volume: '../shop_pooled', recordId: 'earlier' },
    { ...own, id: 's4', stack: 'blog' },
  ];
  const path = '/ruche/v1/local-snapshots';
  expect((await api.send(operator, 'GET', path)).body.Snapshots).toMatchObject([
    { ID: 's1' },
    { ID: 's3', Local: { TrashedAt: expect.any(String) } },
  ]);
  expect((await api.send(viewer, 'GET', path)).status).toBe(403);
  expect(await Array.fromAsync(localSnapshots, ({ id }) => exportStatus(id))).toEqual([200, 404, 200, 404, 404, 404]);
  const create = async (user: RequestOptions, Name: string) => (await api.send(user, 'POST', path, { Name })).status;
  expect(await create(operator, 'shop_pooled')).toBe(200);
  expect(await create(operator, 'blog_pooled')).toBe(404);
  expect(await create(viewer, 'shop_pooled')).toBe(403);
  expect((await restore({ Snapshots: ['s1'], DryRun: true })).status).toBe(200);
  expect((await restore({ Snapshots: ['s1'], DryRun: true, Stack: 'blog' })).status).toBe(403);
});

test('lets only an administrator purge, and only what is in the trash', async () => {
  const admin = await api.user('carol-admin', { Role: 'admin' });
  const plan = (user: RequestOptions, Name: string) =>
    api.send(user, 'POST', '/ruche/v1/volume-records/remove', { Name, Purge: true });
  expect((await plan(operator, 'shop_pooled')).status).toBe(403);
  expect(await plan(admin, 'shop_data')).toMatchObject({ status: 409, raw: expect.stringContaining('has nothing') });
  expect((await plan(admin, 'shop_pooled')).body.Steps).toEqual([
    expect.stringContaining('of volume shop_pooled on pool-host'),
    expect.stringContaining('backups stay'),
  ]);
});

test('says that the standby has a newer copy before a restore, an import or a reset replaces lost data', async () => {
  await addWorker('former-host');
  const record = view().get('volumeRecord', 'shop-record') ?? expect.unreachable();
  const NodeID = view().get('node', 'former-host')?.ID ?? expect.unreachable();
  const object = withSyncedStandby({ ...record, Problem: 'missing' }, NodeID);
  const changes = [{ kind: 'put', table: 'volumeRecord', object }] as const;
  await api.swarm.manager()?.update(() => ({ preconditions: [], changes }), new AbortController().signal);
  const [older = expect.unreachable()] = localSnapshots;
  localSnapshots = [older, { ...older, id: 's7', takenAt: 5_000, isReceived: true }];

  const advice = /standby former-host has a newer copy.*ruche volume move shop_pooled former-host --accept-data-loss/;
  expect((await restore({ Snapshots: ['s1'], DryRun: true })).raw).toMatch(advice);
  expect((await restore({ Snapshots: ['s7'], DryRun: true })).raw).not.toMatch(advice);
  expect((await api.send(operator, 'GET', '/ruche/v1/volume-operations/import/plan?name=shop_pooled')).raw).toMatch(
    advice,
  );
  expect((await api.send(operator, 'POST', '/ruche/v1/volume-records/reset', { Name: 'shop_pooled' })).raw).toMatch(
    advice,
  );
});

test('lists the copies of a node that never had their volume apart, and uses them only by ID after a warning', async () => {
  const path = '/ruche/v1/local-snapshots';
  const [own = expect.unreachable()] = localSnapshots;
  await addWorker('forging-host');
  forged = [
    { ...own, id: 's9', takenAt: 9_000 },
    { ...own, id: 's1x', recordId: '', volume: 'shop_new', reason: 'removed', trashedAt: 1 },
  ];
  onTestFinished(() => {
    forged = [];
  });
  const { Snapshots, Unverified } = (await api.send(operator, 'GET', path)).body;
  expect(JSON.stringify(Snapshots)).not.toContain('forging-host');
  expect(Unverified).toEqual(expect.arrayContaining(['s9', 's1x'].map((ID) => expect.objectContaining({ ID }))));

  const real = await restore({ Snapshots: ['s1'], DryRun: true });
  expect(real.body.Volumes).toMatchObject([{ Snapshot: 's1' }]);
  expect(real.raw).toContain('forging-host reports a newer copy');
  expect(real.raw).not.toContain('--snapshot s9');
  const named = await restore({ Snapshots: ['s1x'], DryRun: true });
  expect(named.body).toMatchObject({ NeedsConfirmation: true, Warnings: [expect.stringContaining('is unverified')] });
  expect((await restore({ Snapshots: ['s1x'] })).status).toBe(400);
});

test('does not restore a removed stack without the volume that its rejoined host has in the trash', async () => {
  const model = view().get('volumeRecord', 'shop-record') ?? expect.unreachable();
  const { Version, CreatedAt, UpdatedAt, Generation } = model;
  const record = { ...model, ID: 'gone', Name: 'shop_gone', NodeID: 'removed' as NodeId, Hostname: 'forging-host' };
  const object = {
    ...{ ID: 'trashed', Version, CreatedAt, UpdatedAt },
    Spec: { Stack: 'shop', RemovedAt: CreatedAt, TrashedAt: view().storeTime },
    Internal: { Revision: 0, Item: { Kind: 'volumeRecord', Object: record } },
  } as const;
  const changes = [{ kind: 'put', table: 'trashedObject', object }] as const;
  await api.swarm.manager()?.update(() => ({ preconditions: [], changes }), new AbortController().signal);
  const [own = expect.unreachable()] = localSnapshots;
  forged = [{ ...own, id: 's8', recordId: 'gone', volume: 'shop_gone', generation: Generation, reason: 'removed' }];
  onTestFinished(() => {
    forged = [];
  });
  const request = { RemovedAt: CreatedAt, DryRun: true };
  const { raw } = await api.send(operator, 'POST', '/ruche/v1/stacks/shop/restore', request);
  expect(raw).toMatch(/only if you trust that node.*ruche volume restore --snapshot s8/);
});

test('does not restore a removed stack without a trashed volume whose mark is unreadable', async () => {
  await addWorker('damaged-host');
  const trashed = view().get('trashedObject', 'trashed') ?? expect.unreachable();
  const model = view().get('volumeRecord', 'shop-record') ?? expect.unreachable();
  const record = { ...model, ID: 'gone', Name: 'shop_gone', NodeID: 'damaged-host' as NodeId };
  const object = { ...trashed, Internal: { Revision: 0, Item: { Kind: 'volumeRecord', Object: record } } } as const;
  const changes = [{ kind: 'put', table: 'trashedObject', object }] as const;
  await api.swarm.manager()?.update(() => ({ preconditions: [], changes }), new AbortController().signal);
  const request = { RemovedAt: trashed.Spec.RemovedAt, DryRun: true };
  const { raw } = await api.send(operator, 'POST', '/ruche/v1/stacks/shop/restore', request);
  expect(raw).toMatch(/damaged-host has ruche-trash-s7 in its trash without a readable mark.*shop_gone/);
});

test('starts a removed stack without the data of a lost node only if the request allows that', async () => {
  const trashed = view().get('trashedObject', 'trashed') ?? expect.unreachable();
  const model = view().get('volumeRecord', 'shop-record') ?? expect.unreachable();
  const record = { ...model, ID: 'gone', Name: 'shop_gone', NodeID: 'removed' as NodeId, Hostname: 'lost-host' };
  const object = { ...trashed, Internal: { Revision: 0, Item: { Kind: 'volumeRecord', Object: record } } } as const;
  const changes = [{ kind: 'put', table: 'trashedObject', object }] as const;
  await api.swarm.manager()?.update(() => ({ preconditions: [], changes }), new AbortController().signal);
  const send = (fields: object) =>
    api.send(operator, 'POST', '/ruche/v1/stacks/shop/restore', { RemovedAt: trashed.Spec.RemovedAt, ...fields });
  const refused = await send({});
  expect(refused.status).toBe(409);
  expect(refused.raw).toMatch(/shop_gone from lost-host, because that node has been removed.*--allow-empty-volumes/);
  expect((await send({ AllowEmptyVolumes: true, DryRun: true })).raw).not.toContain('--allow-empty-volumes');
});

describe('a volume whose former primary is its standby', () => {
  beforeAll(async () => {
    await addWorker('down-host');
    const node = view().get('node', 'down-host') ?? expect.unreachable();
    const record = view().get('volumeRecord', 'shop-record') ?? expect.unreachable();
    const changes: Transaction['changes'] = [
      { kind: 'put', table: 'node', object: { ...node, Status: { ...node.Status, State: 'down' } } },
      {
        kind: 'put',
        table: 'volumeRecord',
        object: withSyncedStandby({ ...record, Problem: 'missing' }, node.ID),
      },
    ];
    await api.swarm.manager()?.update(() => ({ preconditions: [], changes }), new AbortController().signal);
  });

  test('has an incomplete list of snapshots while that node is down', async () => {
    const { body } = await api.send(operator, 'GET', '/ruche/v1/local-snapshots');
    expect(body.Missing).toMatchObject([{ Hostname: 'down-host' }]);
  });

  test('gets a warning that a reset may give up a newer copy', async () => {
    const { body } = await api.send(operator, 'POST', '/ruche/v1/volume-records/reset', { Name: 'shop_pooled' });
    expect(body.Steps).toContainEqual(expect.stringContaining('the standby down-host may have a newer copy'));
  });
});

test('lists no snapshots without a backup repository', async () => {
  await api.swarm.manager()?.update(
    (latest) => ({
      preconditions: [],
      changes: Array.from(
        latest.list('backupRepository'),
        ({ ID }) => ({ kind: 'remove', table: 'backupRepository', id: ID }) as const,
      ),
    }),
    new AbortController().signal,
  );
  expect(await api.send(operator, 'GET', '/ruche/v1/snapshots')).toMatchObject({ status: 200, body: [] });
});
