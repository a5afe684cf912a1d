// @slow

import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { skipUnless } from '../test/support/skip.ts';
import { branchPoint, canAffect, changesOfBranch, changesSince, takeSnapshot } from './test-changes.ts';

const TESTS = {
  api: 'test/e2e/api/top.test.ts',
  dashboard: 'test/e2e/dashboard/sso.test.ts',
  demos: 'test/e2e/demos/site.test.ts',
  unit: 'src/raft/chaos.test.ts',
  'sim-data': 'sim-data',
};
const SUITES = Object.keys(TESTS);

test.each([
  ['test/e2e/api/top.test.ts', ['api']],
  ['test/e2e/api/copy.test.ts', []],
  ['test/e2e/api/helper.ts', ['api']],
  ['test/costs.txt', []],
  ['src/store/store.test.ts', ['unit']],
  ['test/sim/run.ts', ['unit', 'sim-data']],
  ['docs/tutorial.md', ['demos', 'unit']],
  ['packaging/install-client.sh', ['demos', 'unit']],
  ['web/main.tsx', ['dashboard', 'demos', 'unit']],
  ['src/cli/main.ts', ['api', 'dashboard', 'demos', 'unit']],
  ['recipes/postgres/Dockerfile', ['api', 'dashboard', 'demos', 'unit']],
  ['test/smoke/cluster.test.ts', []],
  ['src/store/store.ts', SUITES],
  ['unknown/file', SUITES],
])('a change to %s selects %j', (file, suites) => {
  const selected = Object.entries(TESTS).filter(([, name]) => canAffect(file, name));
  expect(selected.map(([suite]) => suite)).toEqual(suites);
});

describe('in a checkout', skipUnless(spawnSync('git', ['--version']).status === 0, 'Git is not installed'), () => {
  const COMMIT = 'git add . && git -c user.name=test -c user.email=test@example.org commit -m change';
  let checkout: string;
  const shell = (script: string) =>
    execFileSync('sh', ['-ec', script], { cwd: checkout, env: { PATH: process.env.PATH } });
  beforeEach(() => {
    checkout = mkdtempSync(join(tmpdir(), 'ruche-changes-'));
    shell(`git init -b main; for name in a b c; do echo $name > $name; done; ${COMMIT}`);
    return () => rmSync(checkout, { recursive: true });
  });

  test('a snapshot stays current when its files are committed, but not when they change back', () => {
    shell('echo changed > a; touch new; rm b');
    const snapshot = takeSnapshot(checkout) ?? expect.unreachable('no snapshot');
    shell(COMMIT);
    expect(changesSince(snapshot, checkout)).toEqual([]);
    shell('echo a > a; rm new c');
    expect(changesSince(snapshot, checkout)?.sort()).toEqual(['a', 'c', 'new']);
  });

  test("a branch's changes include both names of a moved file, but no later commits of its base", () => {
    shell(`git branch topic; echo later > c; ${COMMIT}; git switch -q topic; mv a moved; ${COMMIT}; touch new`);
    expect(changesOfBranch(undefined, checkout)).toEqual(['a', 'moved', 'new']);
  });

  test('the branch point is the current commit in a clone without a main branch', () => {
    shell('git branch -m other');
    expect(branchPoint(checkout)).toBe(shell('git rev-parse HEAD').toString().trim());
  });

  test('an unknown commit does not count as unchanged', () => {
    expect(changesSince({ commit: '1'.repeat(40), uncommitted: {} }, checkout)).toBeUndefined();
    expect(() => changesOfBranch('missing', checkout)).toThrow('cannot find the commit "missing"');
  });
});

test('a change to a guide selects every suite that reads it', () => {
  const readers = globSync('test/e2e/*/*.ts').filter((file) => readFileSync(file, 'utf8').includes('docs/guides/'));
  expect(readers).not.toEqual([]);
  for (const file of readers) {
    const guides = readFileSync(file, 'utf8').match(/docs\/guides\/[\w-]+\.md(?=')/g) ?? [];
    for (const guide of guides) expect(canAffect(guide, file), file).toBe(true);
  }
});

test.each(['docs/guides/disaster-recovery.md', 'examples/shop/compose.yaml'])(
  'a change to %s selects the test that runs it',
  (file) => {
    expect(canAffect(file, 'test/e2e/install/disaster-recovery.test.ts')).toBe(true);
  },
);
