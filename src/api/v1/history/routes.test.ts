import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../../test/support/access.ts';
import type { Coverage, HistoryReport } from '../../../contract/index.ts';
import type { History } from '../../../history/history.ts';
import type { ContainerId } from '../../../model/index.ts';

const PATH = '/ruche/v1/history';
let api: AccessApi;

beforeAll(async () => {
  api = await startAccessApi();
  // The clock starts at the epoch, and the tests need earlier times.
  api.clock.advance(50_000);
  await api.deploy(stackService('blog_app'));
}, 60_000);
afterAll(() => api.stop());

/** Makes the running task of a service fail, and waits until its log is in the history. */
async function crash(name: string, Err: string): Promise<void> {
  await api.swarm.manager()?.update((view) => {
    const tasks = view.byName('service', name).flatMap(({ ID }) => [...view.tasksOfService(ID)]);
    const ContainerStatus = { ContainerID: 'c' as ContainerId, ExitCode: 1 };
    const changes = tasks
      .filter(({ Status }) => Status.State === 'running')
      .map((task) => ({ ...task, Status: { ...task.Status, State: 'failed', Err, ContainerStatus } as const }))
      .map((object) => ({ kind: 'put', table: 'task', object }) as const);
    return { preconditions: [], changes };
  }, new AbortController().signal);
  await vi.waitFor(async () => {
    const { Entries }: HistoryReport = await api.root('GET', `${PATH}?service=${name}`);
    expect(Entries.find(({ Message }) => Message === Err)?.Logs?.[0]?.Lines).not.toBeUndefined();
  }, 20_000);
}

test("a user of one stack sees nothing of another's, also after a name is reused or a service moves", async () => {
  const shop = await api.user('shopper', { Role: 'viewer', Stack: 'shop' });
  const blog = await api.user('blogger', { Role: 'viewer', Stack: 'blog' });
  const seenBy = async (client: typeof shop, query: string) => {
    const { Entries }: HistoryReport = (await api.send(client, 'GET', `${PATH}?${query}`)).body;
    return Entries.map(({ Action, Kind, Message }) => (Kind === 'failure' ? Message : Action));
  };
  const db = (stack: string) => ({ ...stackService('db'), Labels: inStack(stack) });
  await api.deploy(db('shop'));
  await crash('db', 'shop crashed');
  const { ID: oldId } = await api.root('GET', '/services/db');
  await api.root('DELETE', '/services/db');

  // A hidden service, stack or ID is answered like one that never existed.
  for (const [hidden, missing] of [
    ['service=db', 'service=xy'],
    ['service=shop_web', 'service=shop_xyz'],
    [`service=${oldId}`, `service=${'a'.repeat(25)}`],
    ['stack=shop', 'stack=none'],
  ] as const) {
    const answer = async (query: string) => {
      const { status, raw } = await api.send(blog, 'GET', `${PATH}?${query}`);
      return [status, raw.replace(query.split('=')[1] ?? '', '')];
    };
    expect(await answer(hidden)).toEqual([404, (await answer(missing))[1]]);
  }

  await api.deploy(db('blog'));
  await crash('db', 'blog crashed');
  expect(await seenBy(shop, 'service=db')).toEqual(['created', 'shop crashed', 'removed']);
  expect(await seenBy(blog, 'service=db')).toEqual(['created', 'blog crashed']);
  expect((await api.send(blog, 'GET', PATH)).raw).not.toContain('shop');
  expect((await api.send(blog, 'GET', `${PATH}?limit=1`)).body.Omitted).toBe((await seenBy(blog, '')).length - 1);
  expect(await seenBy(blog, 'node=vm')).toEqual(['joined', 'blog crashed']);

  const { Version } = await api.root('GET', '/services/db');
  await api.root('POST', `/services/db/update?version=${Version.Index}`, db('shop'));
  expect(await seenBy(shop, 'service=db')).toEqual(['created', 'shop crashed', 'removed', 'updated']);
  expect((await api.send(shop, 'GET', `${PATH}/records?after=0&through=9999`)).status).toBe(403);
});

test('a complete history says so, and the filters select entries', async () => {
  const report: HistoryReport = await api.root('GET', `${PATH}?stack=blog&service=blog_app&kind=deployment,scaling`);
  expect(report).toMatchObject({ Entries: [{ Action: 'created' }], Omitted: 0, Incomplete: [] });
  const timeMs = Date.parse(report.Entries[0]?.Time ?? '');
  const count = async (name: string, instantMs: number) =>
    (await api.root('GET', `${PATH}?service=blog_app&${name}=${new Date(instantMs).toISOString()}`)).Entries.length;
  expect([await count('since', timeMs), await count('since', timeMs + 1)]).toEqual([1, 0]);
  expect([await count('until', timeMs), await count('until', timeMs - 1)]).toEqual([1, 0]);
});

test.each([
  'since=yesterday',
  'kind=crash',
  'limit=0',
  'limit=1001',
  'since=2030-01-02T00:00:00Z&until=2030-01-01T00:00:00Z',
])('rejects %s', (query) => expect(api.root('GET', `${PATH}?${query}`)).rejects.toThrow('failed'));

test('a gap is reported to the queries whose period it touches', async () => {
  const history = api.swarm.history?.();
  const { Entries }: HistoryReport = await api.root('GET', `${PATH}?service=blog_app`);
  const at = (seconds: number) => new Date(Date.parse(Entries[0]?.Time ?? '') + seconds * 1_000).toISOString();
  const gap = { After: 0, Through: 1, From: at(-20), Until: at(-10) };
  if (history === undefined) throw new Error('the manager has no history');
  const coverage = { ...history.coverage, Gaps: [gap], Discarded: { failures: at(-30) } };
  const spy = vi.spyOn(history, 'coverage', 'get').mockReturnValue(coverage);
  const ends = async (query: string) =>
    ((await api.root('GET', `${PATH}?${query}`)) as HistoryReport).Incomplete.map(({ Until }) => Until);
  expect(await ends(`service=unknown&since=${at(-40)}`)).toEqual([at(-30), at(-10)]);
  expect(await ends('kind=deployment')).toEqual([at(-10)]);
  expect(await ends(`until=${at(-25)}`)).toEqual([at(-30)]);
  expect(await ends(`since=${at(-5)}`)).toEqual([]);
  spy.mockRestore();
});

/** Runs a check while the manager's history claims to lack something. */
async function withCoverage(changes: Partial<Coverage>, check: (history: History) => Promise<void>): Promise<void> {
  const history = api.swarm.history?.();
  if (history === undefined) throw new Error('the manager has no history');
  const coverage = { ...history.coverage, ...changes };
  vi.spyOn(history, 'coverage', 'get').mockReturnValue(coverage);
  await check(history).finally(() => vi.restoreAllMocks());
}

const TIME = new Date(10_000).toISOString();

test('the start of the history is marked, unless the query names a period or another manager may have more', async () => {
  const gap = { After: 0, Through: 1, From: TIME, Until: TIME };
  const marks = async (query: string) =>
    ((await api.root('GET', `${PATH}?${query}`)) as HistoryReport).Incomplete.map(({ IsStart }) => IsStart);
  await withCoverage({ Gaps: [gap, { ...gap, After: 2, Through: 3 }] }, async () =>
    expect(await marks('')).toEqual([true, undefined]),
  );
  await withCoverage({ Gaps: [gap] }, async (history) => {
    expect(await marks(`since=${TIME}`)).toEqual([undefined]);
    await expect(marks('service=misspelled')).rejects.toThrow('no service');
    vi.spyOn(history, 'isCopying', 'get').mockReturnValue(true);
    expect(await marks('')).toEqual([undefined]);
  });
});

test('the entries that one stack has lost are reported only to the queries and the users that they concern', async () => {
  const blog = await api.user('reader', { Role: 'viewer', Stack: 'blog' });
  const reasons = ({ Incomplete }: HistoryReport) => Incomplete.map(({ Reason }) => Reason);
  await withCoverage({ Discarded: { 'deployments/shop': TIME } }, async () => {
    for (const query of ['', 'stack=shop', 'service=removed&since=1970-01-01T00:00:00Z'])
      expect(reasons(await api.root('GET', `${PATH}?${query}`))).toEqual([
        'older deployments of stack shop were deleted to limit the size of the history',
      ]);
    for (const query of ['stack=blog', 'service=blog_app', 'kind=failure'])
      expect(reasons(await api.root('GET', `${PATH}?${query}`))).toEqual([]);
    expect(reasons((await api.send(blog, 'GET', PATH)).body)).toEqual([]);
  });
});
