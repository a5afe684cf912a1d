import type { Page } from 'playwright-core';
import { fetchApi } from '../../src/client/index.ts';
import type { ClusterStatus } from '../../src/contract/index.ts';
import { findLab, hostPaths } from '../../src/lab/index.ts';
import { STACK_LABEL } from '../../src/model/index.ts';
import { launchBrowser, startLabDashboard } from '../../test/support/browser.ts';
import { LargeCluster } from '../cluster/large-cluster.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const WORKERS = 5;
const REPLICAS = { web: 2, jobs: 1, db: 1 };
const TASKS_PER_STACK = 4;
/** Each page is complete when it shows its text and has sent no request for this long. */
const QUIET_MS = 500;
/** Any change makes the manager repeat its survey of node failures, which the overview shows. */
const AFTER_CHANGE = 'overview after a change';
const PAGES = {
  overview: ['/', 'app1_web'],
  [AFTER_CHANGE]: ['/', 'app1_web'],
  stacks: ['/stacks', 'app1'],
  stack: ['/stacks/app1', 'app1_web'],
};

/** Counts the CPU time of the manager that serves the page, including what it spends on the cluster meanwhile. */
export const bench: Bench = {
  name: 'dashboard-stacks',
  description: "the manager's CPU time for one page of a cluster with 100 stacks, in ms; baseline: 10 stacks",
  async *run({ quick, progress, signal }) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = cleanup.adopt(await LargeCluster.start(progress, signal), (it) => it.remove());
    await cluster.addWorkers(WORKERS);
    const lab = await findLab(`bench-${process.pid}`);
    const { link, origin } = cleanup.adopt(await startLabDashboard(lab.name), (it) => it.stop());
    const page = await cleanup.use(await launchBrowser()).newPage();
    await page.goto(link);
    await page.getByRole('link', { name: 'Overview' }).waitFor();
    const { socket } = hostPaths(lab, { name: 'node1' });
    const cpuMs = async () => (await cluster.managerUsage())[0]?.cpuMs ?? Number.NaN;
    const running = async () => (await cluster.get<ClusterStatus>('/ruche/v1/status')).Services.RunningTasks;

    const measure = async (first: number, last: number) => {
      for (let stack = first; stack <= last; stack++) await createStack(socket, `app${stack}`);
      await cluster.waitFor('tasks running', last * TASKS_PER_STACK, running);
      const costs = new Map<string, number[]>();
      for (const [name, [path = '', text = '']] of Object.entries(PAGES)) {
        const samples: number[] = [];
        for (let round = 0; round <= (quick ? 3 : 10) && !signal.aborted; round++) {
          if (name === AFTER_CHANGE) await createEmptyService(socket, `change-${last}-${round}`);
          const before = await cpuMs();
          await openPage(page, `${origin}/ui${path}`, text);
          samples.push((await cpuMs()) - before);
        }
        // The first round warms the caches.
        costs.set(name, samples.slice(1));
      }
      await page.goto('about:blank');
      signal.throwIfAborted();
      return costs;
    };
    const small = await measure(1, 10);
    for (const [name, samples] of await measure(11, 100))
      yield summarize({ bench: 'dashboard-stacks', case: name, unit: 'ms' }, samples, small.get(name));
  },
};

async function createStack(socket: string, stack: string): Promise<void> {
  const Labels = { [STACK_LABEL]: stack };
  const TaskTemplate = { ContainerSpec: { Image: 'nginx', Labels }, Placement: { Constraints: ['node.role==worker'] } };
  for (const [name, Replicas] of Object.entries(REPLICAS)) {
    const body = { Name: `${stack}_${name}`, Labels, TaskTemplate, Mode: { Replicated: { Replicas } } };
    await fetchApi(socket, '/services/create', { body });
  }
}

async function createEmptyService(socket: string, Name: string): Promise<void> {
  const body = { Name, TaskTemplate: { ContainerSpec: { Image: 'nginx' } }, Mode: { Replicated: { Replicas: 0 } } };
  await fetchApi(socket, '/services/create', { body });
}

async function openPage(page: Page, address: string, text: string): Promise<void> {
  await page.goto(address);
  await page.getByText(text).first().waitFor();
  const countRequests = () => page.evaluate<number>(`performance.getEntriesByType('resource').length`);
  for (let known = -1; known !== (await countRequests()); await page.waitForTimeout(QUIET_MS))
    known = await countRequests();
}
