import { once } from 'node:events';
import { get } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { fetchApi } from '../../src/client/index.ts';
import type { ClusterStatus } from '../../src/contract/index.ts';
import { findLab, hostPaths } from '../../src/lab/index.ts';
import { launchBrowser, sessionHeaders, startLabDashboard } from '../../test/support/browser.ts';
import { LargeCluster } from '../cluster/large-cluster.ts';
import { parseSize } from '../cluster/size.ts';
import { alternate, type Bench, type BenchOptions, timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const VIEWERS = 20;
/** The overview reads the status twice and the usage once in this time. */
const WINDOW_MS = 10_000;
const FRAMES = 200;

const named = (name: string, unit: Result['unit'] = 'ms') => ({ bench: 'dashboard', case: name, unit });

/** Takes the arguments `nodes=N` and `replicas=N`. Chromium renders in software, and it shares the CPUs with the cluster. */
export const bench: Bench = {
  name: 'dashboard',
  description:
    'The dashboard of a large lab; baselines: the login page, the write alone, an idle map and no dashboards',
  async *run(options) {
    const { nodes, replicas, heartbeat, 'service-size': size } = parseSize(options.args, options.quick);
    await using cleanup = new AsyncDisposableStack();
    const cluster = cleanup.adopt(await LargeCluster.start(options.progress, options.signal), (it) => it.remove());
    await cluster.docker(`swarm update --dispatcher-heartbeat ${heartbeat}s`);
    await cluster.addWorkers(nodes);
    const lab = await findLab(`bench-${process.pid}`);
    const create = (Name: string, Replicas: number) => {
      const TaskTemplate = { ContainerSpec: { Image: 'nginx' }, Placement: { Constraints: ['node.role==worker'] } };
      const body = { Name, TaskTemplate, Mode: { Replicated: { Replicas } } };
      return fetchApi(hostPaths(lab, { name: 'node1' }).socket, '/services/create', { body });
    };
    for (let done = 0; done < replicas; done += size)
      await create(`web${done / size}`, Math.min(size, replicas - done));
    const running = async () => (await cluster.get<ClusterStatus>('/ruche/v1/status')).Services.RunningTasks;
    await cluster.waitFor('tasks running', replicas, running);

    const { link, origin } = cleanup.adopt(await startLabDashboard(lab.name), (it) => it.stop());
    const browser = cleanup.use(await launchBrowser());
    const [page, anonymous] = [await browser.newPage(), await browser.newPage()];
    await page.goto(link);
    await appearance(page, 'running on');
    yield* measureLoading(page, anonymous, options);

    const [shown, written]: [number[], number[]] = [[], []];
    for (let round = 0; round < 10; round++) {
      const appeared = appearance(page, `added${round}`);
      // Changes are sent in batches, so each round starts at a random point of that interval.
      await delay(300 + 100 * Math.random());
      const startedAt = Date.now();
      written.push(await timed(() => create(`added${round}`, 0)));
      shown.push((await appeared) - startedAt);
    }
    yield summarize(named('a change appears'), shown, written);

    const idle = await frameTimes(page);
    await cluster.docker('service update --detach --force --update-parallelism 2 --update-delay 100ms web0');
    yield summarize(named('frame time of the map in a rollout'), await frameTimes(page), idle);
    await cluster.docker('service rm web0');

    const headers = await sessionHeaders(page);
    await browser.close();
    // The lab sends all requests to the first manager.
    const cpuMs = async () => (await cluster.managerUsage())[0]?.cpuMs ?? Number.NaN;
    const cost = (viewers: number) => () => measureViewers(viewers, origin, headers, cpuMs);
    const { samples, baseline } = await alternate(
      options.quick ? 1 : 3,
      { measure: cost(VIEWERS), baseline: cost(0) },
      options.signal,
    );
    if (samples.length > 0) yield summarize(named(`manager CPU per second, ${VIEWERS} dashboards`), samples, baseline);
  },
};

async function* measureLoading(page: Page, anonymous: Page, { quick, signal }: BenchOptions): AsyncIterable<Result> {
  const address = page.url();
  const load = (target: Page, text: string) => async () => {
    await (await target.context().newCDPSession(target)).send('Network.clearBrowserCache');
    const startedAt = Date.now();
    await target.goto(address, { waitUntil: 'commit' });
    return (await appearance(target, text)) - startedAt;
  };
  const pair = { measure: load(page, 'running on'), baseline: load(anonymous, 'Log in to') };
  const { samples, baseline } = await alternate(quick ? 3 : 10, pair, signal);
  signal.throwIfAborted();
  yield summarize(named('first view of the map'), samples, baseline);
  const bytes = await page.evaluate<number>(`performance.getEntriesByType('resource')
    .filter(({ name }) => name.endsWith('.js')).reduce((sum, entry) => sum + entry.encodedBodySize, 0)`);
  yield summarize(named('compressed JavaScript', 'B'), [bytes]);
}

/** Returns the wall-clock time after the first frame that contains a text. */
function appearance(page: Page, text: string): Promise<number> {
  return page.evaluate(`(async () => {
    const deadline = Date.now() + 120000;
    do {
      await new Promise(requestAnimationFrame);
      if (Date.now() > deadline) throw new Error('the page does not show: ${text}');
    } while (!document.body?.textContent.includes('${text}'));
    await new Promise((resolve) => setTimeout(resolve));
    return Date.now();
  })()`);
}

function frameTimes(page: Page): Promise<number[]> {
  return page.evaluate(`(async () => {
    const times = [];
    while (times.length <= ${FRAMES}) times.push(await new Promise(requestAnimationFrame));
    return times.slice(1).map((time, at) => time - times[at]);
  })()`);
}

/** Sends the requests of open overview pages, which needs no browsers. Returns CPU milliseconds per second. */
async function measureViewers(
  viewers: number,
  origin: string,
  headers: Record<string, string>,
  cpuMs: () => Promise<number>,
): Promise<number> {
  using open = new DisposableStack();
  const read = async (path: string) => {
    const [response] = await once(get(`${origin}/ruche/v1/${path}`, { headers }), 'response');
    open.defer(() => response.destroy());
    if (response.statusCode !== 200) throw new Error(`${path} responded with status ${response.statusCode}`);
    for await (const chunk of response.iterator({ destroyOnReturn: false })) if (chunk.includes('"Type":"sync"')) break;
    response.resume();
  };
  for (let viewer = 0; viewer < viewers; viewer++) await read('feed');
  const poll = async (_: unknown, viewer: number) => {
    await delay((viewer * WINDOW_MS) / 2 / viewers);
    await Promise.all([read('status'), read('usage'), delay(WINDOW_MS / 2)]);
    await read('status');
  };
  const before = await cpuMs();
  const elapsedMs = await timed(() => Promise.all([delay(WINDOW_MS), ...Array.from({ length: viewers }, poll)]));
  return (1_000 * ((await cpuMs()) - before)) / elapsedMs;
}
