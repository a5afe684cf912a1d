import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Plan } from '../../../contract/index.ts';
import { formatPlan } from './format-plan.ts';
import { planAndApply, type SubmitFlags } from './submit.ts';

const web: Plan['Changes'][number] = {
  Name: 'shop_web',
  Action: 'update',
  Mode: 'replicated',
  StartsTasks: true,
  WaitsFor: [],
  Tasks: { Started: 0, Replaced: 3, Stopped: 0 },
  Rollout: { Order: 'start-first', Parallelism: 1 },
  Fields: [],
};
const routine: Plan = {
  Stack: 'shop',
  Revision: 2,
  Unchanged: false,
  Fingerprint: 'abc',
  Changes: [web],
  Objects: [],
  ManualChanges: [],
  DataWarnings: [],
  Warnings: [],
};

/** Runs the command against a manager that always returns this plan. Returns the queries of its requests. */
async function submit(plan: Plan, flags: SubmitFlags = {}): Promise<string[]> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-submit-'));
  const queries: string[] = [];
  const server = createServer(({ url = '' }, response) => {
    queries.push(url.replace(/.*\?/, ''));
    if (url.endsWith('/ingress')) response.writeHead(500).end('{"message": "no proxy"}');
    else response.end(JSON.stringify(plan));
  }).listen(join(directory, 'api.sock'));
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  onTestFinished(async () => {
    write.mockRestore();
    server.close();
    await rm(directory, { recursive: true });
  });
  const request = { name: 'shop', action: 'deploy', body: {} } as const;
  await planAndApply(join(directory, 'api.sock'), request, { detach: true, ...flags });
  return queries;
}

test('a script applies a routine plan by its fingerprint, and sends nothing for a dry run or an unchanged stack', async () => {
  expect(await submit(routine)).toEqual(['dry-run=true&show-values=false', 'plan=abc']);
  expect(await submit(routine, { dryRun: true, yes: true })).toHaveLength(1);
  // The second request only asks for the jobs that a restore has undone.
  expect(await submit({ ...routine, Unchanged: true })).toHaveLength(2);
});

test.each<[string, Partial<Plan>]>([
  ['removes shop_web', { Changes: [{ ...web, Action: 'remove' }] }],
  ['leaves data behind or puts it at risk', { DataWarnings: ['a volume'] }],
  ['has tasks that do not fit', { Fit: { State: 'does-not-fit', Unplaced: [] } }],
])('a script needs --yes for a plan that %s', async (risk, fields) => {
  await expect(submit({ ...routine, ...fields })).rejects.toThrow(`this plan ${risk}; to apply it, add --yes`);
  expect(await submit({ ...routine, ...fields }, { yes: true })).toHaveLength(2);
});

test('a script needs --yes for a plan that enables the ingress', async () => {
  const plan = { ...routine, WarningDetails: [{ Code: 'ingress-enabled', Subject: 'cluster', Message: '' }] };
  await expect(submit(plan)).rejects.toThrow('this plan enables the ingress; to apply it, add --yes');
  expect(await submit(plan, { dryRun: true })).toHaveLength(1);
});

test('says that the deployment continues if the ingress does not start', async () => {
  const plan = { ...routine, WarningDetails: [{ Code: 'ingress-enabled', Subject: 'cluster', Message: '' }] };
  await expect(submit(plan, { yes: true })).rejects.toThrow(/no proxy.*ruche stack wait shop/s);
});

test('--yes does not apply a plan with a service that every node would reject', async () => {
  const Unplaced = [{ Service: 'shop_web', Reason: 'a path is missing', Rejected: true }];
  await expect(submit({ ...routine, Fit: { State: 'does-not-fit', Unplaced } }, { yes: true })).rejects.toThrow(
    'no node can start shop_web: a path is missing',
  );
});

test('a plan shows where two long values differ, and no control characters', () => {
  const long = 'x'.repeat(500);
  const Fields: typeof web.Fields = [
    { Field: 'command', Action: 'change', Before: `${long}old`, After: `${long}new` },
    { Field: 'labels.a', Action: 'add', After: '\x1b[2J\n' },
  ];
  const text = formatPlan({ ...routine, Changes: [{ ...web, Fields }] }, { cluster: 'test' }).join('\n');
  expect(text).toMatch(/ \.\.\.x{30}old\n +-> \.\.\.x{30}new\n/);
  expect(text).toContain(String.raw`labels.a  "\u001b[2J\n"`);
});

test('services that are rebuilt from one image share its line, although each has its own name for it', () => {
  const rebuilt = (Name: string, name = Name) => {
    const [Before, After] = [
      `${Name}:build-${'a'.repeat(12)}`,
      `${name}:build-${'b'.repeat(12)}@sha256:${'c'.repeat(64)}`,
    ];
    return { ...web, Name, Fields: [{ Field: 'image', Action: 'change' as const, Before, After }] };
  };
  const Changes = [rebuilt('web'), rebuilt('worker'), rebuilt('cron', 'other')];
  expect(formatPlan({ ...routine, Changes }, { cluster: 'test' }).slice(2, 6)).toEqual([
    '~ update web, worker (each): replaces 3 tasks (1 at a time, start-first)',
    '    ~ image  build-aaaaaaaaaaaa -> build-bbbbbbbbbbbb',
    '~ update cron: replaces 3 tasks (1 at a time, start-first)',
    expect.stringContaining('cron:build-aaaaaaaaaaaa'),
  ]);
});

test('a check is shown only when it is new', () => {
  const Changes = [{ ...web, Check: 'it must start' }];
  const textWith = (RepeatedNotes: string[]) =>
    formatPlan({ ...routine, Changes, RepeatedNotes }, { cluster: '' }).join();
  expect(textWith(['shop_db: it must start'])).toContain('Check: it must start');
  expect(textWith(['shop_web: it must start'])).not.toContain('Check');
});

test('a new service takes two lines, which still show its access to the host', () => {
  const values = {
    image: 'nginx:1',
    'environment.MODE': 'fast',
    'volumes./host': 'bind /',
    ports: '80:80/tcp',
    userns_mode: 'host (because of the bind mount of /)',
    'labels.ruche.container.publish-addresses': '127.0.0.1:80/tcp',
    'networks.host': 'attached',
    'configs./etc/site.conf': 'shop_site',
    'deploy.labels.ruche.http.host': 'shop.test',
  };
  const Fields = Object.entries(values).map(([Field, After]) => ({ Field, After, Action: 'add' as const }));
  const plan = { ...routine, Changes: [{ ...web, Action: 'create' as const, Fields }] };
  const summary = formatPlan(plan, { cluster: 'production' });
  expect(summary[0]).toBe('Cluster: production');
  expect(summary).toContain(
    '    nginx:1; bind /; ports 80:80/tcp; userns_mode host (because of the bind mount of /); only on 127.0.0.1:80/tcp; network_mode host; file /etc/site.conf; host shop.test',
  );
  expect(summary.join()).not.toContain('MODE');
  expect(formatPlan(plan, { cluster: 'production', isVerbose: true }).join()).toContain('environment.MODE');
});

test('a plan begins with data and outages, merges equal warnings, and repeats a placement only on request', () => {
  const plan: Plan = {
    ...routine,
    Placement: ['a and b run on node1'],
    DataWarnings: ['a volume is no longer used'],
    Warnings: ['a: a label is ignored', 'b: a label is ignored', 'b: expect an outage'],
    WarningDetails: [{ Code: 'outage', Subject: 'b', Message: 'b: expect an outage' }],
  };
  expect(formatPlan(plan, { cluster: 'test', omittedWarnings: 2 }).slice(2)).toEqual([
    'Data that is left behind or at risk:',
    '  a volume is no longer used',
    'Warnings:',
    '  b: expect an outage',
    '  a, b: a label is ignored',
    '',
    '~ update shop_web: replaces 3 tasks (1 at a time, start-first)',
    '',
    'To see 2 earlier warnings, add --verbose.',
    'Services: 1 to update.',
  ]);
  expect(formatPlan(plan, { cluster: 'test', isVerbose: true })).toContain('Placement: a and b run on node1');
});

test('a plan that restores data does not claim to restart nothing', () => {
  const plan: Plan = { ...routine, Changes: [{ ...web, Action: 'none' }] };
  const WarningDetails = [{ Code: 'data-at-risk', Subject: 'shop', Message: 'this discards 1m of writes' }];
  expect(formatPlan(plan, { cluster: 'test' }).join()).toContain('restarts nothing');
  expect(formatPlan({ ...plan, WarningDetails }, { cluster: 'test' }).join()).not.toContain('restarts nothing');
});
