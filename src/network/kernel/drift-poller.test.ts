import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import { hostLimits } from '../plan/kernel-defaults.ts';
import { type NodePlan, planNode } from '../plan/plan.ts';
import { DriftPoller } from './drift-poller.ts';
import { sysctlItems } from './read-state.ts';

const plain = planNode(demoDesiredState(demoNetwork()));

const LOCALNET = ' ipv4/conf/ruche.demo/route_localnet';
const REDIRECTS = 'r-net-demo ipv4/conf/all/send_redirects';
const BRIDGED = 'r-net-demo bridge/bridge-nf-call-iptables';

/**
 * Creates a poller for a fake kernel that matches the plan. `files` is keyed by namespace and name. A recreated file is
 * a different object.
 */
function setUp(plan: NodePlan) {
  const clock = new ManualClock();
  const files = new Map<string, { value: string }>();
  for (const [namespace, items] of plan)
    for (const { name, value } of sysctlItems(items)) files.set(`${namespace} ${name}`, { value });
  const kernel = {
    open: 0,
    requests: 0,
    hasBridges: true,
    hasNeighborLimits: true,
  };
  const reports: (readonly string[])[] = [];
  const warnings: unknown[] = [];
  const opened = (path: string, file: { value: string }) => {
    kernel.open += 1;
    return { read: () => (files.get(path) === file ? file.value : undefined), close: () => void kernel.open-- };
  };
  const poller = new DriftPoller({
    clock,
    log: { warn: (fields) => warnings.push(fields) },
    onDrift: (namespaces) => reports.push(namespaces),
    sysctls: {
      has: (directory) =>
        directory.endsWith('/neigh/default') ? kernel.hasNeighborLimits : directory !== 'bridge' || kernel.hasBridges,
      open: async (namespace, names) => {
        kernel.requests += 1;
        if (![...files.keys()].some((path) => path.startsWith(`${namespace} `))) throw new Error('no namespace');
        return new Map(
          names.flatMap((name) => {
            const file = files.get(`${namespace} ${name}`);
            return file === undefined ? [] : [[name, opened(`${namespace} ${name}`, file)] as const];
          }),
        );
      },
    },
  });
  const applyPlan = (next: NodePlan) => {
    poller.expect(next);
    poller.resume();
  };
  const advanceSeconds = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000);
      await turn();
    }
  };
  const write = (path: string, value: string) => Object.assign(files.get(path) ?? {}, { value });
  applyPlan(plan);
  return { poller, clock, files, kernel, reports, warnings, applyPlan, advanceSeconds, write };
}

test.each([
  [LOCALNET, '0', ''],
  [REDIRECTS, '1', 'r-net-demo'],
  [BRIDGED, '1', 'r-net-demo'],
])('reports a changed sysctl within a second: %s', async (path, value, namespace) => {
  const { clock, reports, advanceSeconds, write } = setUp(plain);
  await advanceSeconds(3);
  write(path, value);
  clock.advance(1_000);
  expect(reports).toEqual([[namespace]]);
});

test("reports a replaced kernel default that returns, but not an administrator's own value", async () => {
  const { reports, advanceSeconds, write } = setUp(plain);
  write(' ipv4/neigh/default/gc_thresh3', '4096');
  await advanceSeconds(3);
  expect(reports).toEqual([]);
  write(' ipv4/neigh/default/gc_thresh3', '1024');
  await advanceSeconds(1);
  expect(reports).toEqual([['']]);
});

test('reports a sysctl that changed before the first read', async () => {
  const { reports, advanceSeconds, write } = setUp(plain);
  write(REDIRECTS, '1');
  await advanceSeconds(1);
  expect(reports).toEqual([['r-net-demo']]);
});

test('opens sysctls with one request per namespace and makes no more, even if some are missing', async () => {
  const { kernel, reports, applyPlan, advanceSeconds } = setUp(plain);
  kernel.hasBridges = false;
  await advanceSeconds(60);
  applyPlan(plain);
  await advanceSeconds(60);
  expect([kernel.requests, reports]).toEqual([2, []]);
});

test('opens nothing after a change if the host is a namespace without the limits of the neighbor table', async () => {
  const { files, kernel, applyPlan, advanceSeconds } = setUp(new Map([['', hostLimits]]));
  for (const path of files.keys()) if (path.includes('/neigh/')) files.delete(path);
  kernel.hasNeighborLimits = false;
  await advanceSeconds(1);
  applyPlan(new Map([['', hostLimits]]));
  await advanceSeconds(1);
  expect(kernel.requests).toBe(1);
});

test('starts reading sysctls that appear when a module is loaded', async () => {
  const { kernel, reports, advanceSeconds, write } = setUp(plain);
  kernel.hasBridges = false;
  write(BRIDGED, '1');
  await advanceSeconds(3);
  expect(reports).toEqual([]);
  kernel.hasBridges = true;
  await advanceSeconds(1);
  expect(reports).toEqual([['r-net-demo']]);
});

test('retries the sysctl of a removed device only after the next change', async () => {
  const { files, kernel, reports, applyPlan, advanceSeconds } = setUp(plain);
  await advanceSeconds(1);
  files.delete(LOCALNET);
  await advanceSeconds(60);
  expect([kernel.requests, reports]).toEqual([3, []]);
  files.set(LOCALNET, { value: '0' });
  applyPlan(plain);
  await advanceSeconds(1);
  expect(reports).toEqual([['']]);
});

test('logs an inaccessible namespace once and keeps polling the others', async () => {
  const { files, reports, advanceSeconds, warnings, write } = setUp(plain);
  for (const path of files.keys()) if (path.startsWith(' ')) files.delete(path);
  write(REDIRECTS, '1');
  await advanceSeconds(1);
  expect(reports).toEqual([['r-net-demo']]);
  await advanceSeconds(60);
  expect(warnings).toEqual([{ namespace: '', error: 'no namespace' }]);
});

test('logs an unreadable sysctl once and retries it after the next change', async () => {
  const { files, kernel, reports, applyPlan, advanceSeconds, warnings, write } = setUp(plain);
  await advanceSeconds(1);
  Object.defineProperty(files.get(LOCALNET), 'value', {
    get() {
      throw new Error('ENOMEM');
    },
  });
  write(REDIRECTS, '1');
  await advanceSeconds(1);
  expect(reports).toEqual([['r-net-demo']]);
  write(REDIRECTS, '0');
  await advanceSeconds(60);
  expect(warnings).toEqual([{ namespace: '', name: LOCALNET.trim(), error: 'ENOMEM' }]);
  expect(kernel.open).toBe(files.size - 1);
  files.set(LOCALNET, { value: '0' });
  applyPlan(plain);
  await advanceSeconds(1);
  expect(reports).toEqual([['r-net-demo'], ['']]);
});

test('postpones a poll until a change is complete', async () => {
  const { reports, advanceSeconds, poller, write } = setUp(plain);
  await advanceSeconds(1);
  poller.expect(plain);
  write(REDIRECTS, '1');
  await advanceSeconds(5);
  expect(reports).toEqual([]);
  poller.resume();
  expect(reports).toEqual([['r-net-demo']]);
});

test('closes files that are no longer planned, and all files on close', async () => {
  const { files, kernel, applyPlan, advanceSeconds, poller } = setUp(plain);
  await advanceSeconds(1);
  expect(kernel.open).toBe(files.size);
  applyPlan(planNode(demoDesiredState(demoNetwork({ nodeAddresses: [] }))));
  await advanceSeconds(1);
  // Only the host's own settings remain: `ip_forward` and its limits.
  expect(kernel.open).toBe(1 + hostLimits.length);
  poller.close();
  await advanceSeconds(5);
  expect(kernel.open).toBe(0);
});

test('closes files that are still being opened on close', async () => {
  const { clock, kernel, advanceSeconds, poller } = setUp(plain);
  clock.advance(1_000);
  poller.close();
  await advanceSeconds(1);
  expect(kernel.open).toBe(0);
});
