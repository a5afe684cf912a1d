import { afterEach, expect, test, vi } from 'vitest';
import { findTrustProblem, trustWarnings } from '../../model/index.ts';
import { type RuleFlags, ruleOf } from './repository-rule.ts';

const REPOSITORIES: Readonly<Record<string, object>> = {
  'https://api.github.com/repos/acme/shop': { id: 12, full_name: 'Acme/Shop' },
  'https://api.github.com/repos/acme/sold': { id: 13, full_name: 'buyer/sold' },
  'https://gitlab.com/api/v4/projects/acme%2Fweb%2Fshop': { id: 34, path_with_namespace: 'acme/web/shop' },
  'https://git.test/api/v4/projects/acme%2Fshop': { id: 56, path_with_namespace: 'acme/shop' },
};

function stubApis() {
  const fetch = vi.fn(async (url: string, _options: RequestInit) =>
    Response.json(REPOSITORIES[url] ?? {}, { status: url in REPOSITORIES ? 200 : 404 }),
  );
  vi.stubGlobal('fetch', fetch);
  return fetch;
}

afterEach(() => {
  vi.unstubAllGlobals();
  vi.unstubAllEnvs();
});

test.each<[RuleFlags, string]>([
  [
    { github: 'acme/shop', branch: 'main' },
    'repository_id=12 repository=Acme/Shop ref=refs/heads/main event_name=push',
  ],
  [{ github: 'acme/shop', previewsOnly: true }, 'repository_id=12 repository=Acme/Shop event_name=pull_request'],
  [
    { gitlab: 'acme/web/shop', branch: 'main' },
    'project_id=34 project_path=acme/web/shop ref_path=refs/heads/main pipeline_source=push',
  ],
  [
    { gitlab: 'acme/shop', issuer: 'https://git.test', previewsOnly: true },
    'project_id=56 project_path=acme/shop pipeline_source=merge_request_event',
  ],
  [
    { github: 'acme/private', repositoryId: 7, branch: 'main', claim: ['event_name=schedule', 'environment=live'] },
    'repository_id=7 repository=acme/private ref=refs/heads/main event_name=schedule environment=live',
  ],
])('the options %j make a rule without a warning', async (flags, claims) => {
  stubApis();
  const rule = { ...(await ruleOf(flags)), TTLSeconds: 600 };
  expect(rule.Claims.map(({ Name, Value }) => `${Name}=${Value}`).join(' ')).toBe(claims);
  const grant = {
    Role: 'operator',
    Stack: 'shop',
    ...(flags.previewsOnly && { PreviewsOnly: flags.previewsOnly }),
  } as const;
  expect([findTrustProblem(rule), trustWarnings(rule, [grant])]).toEqual([undefined, []]);
});

test.each<[RuleFlags, string]>([
  [{}, 'name a repository'],
  [{ issuer: 'https://git.test', branch: 'main' }, 'name a repository'],
  [{ github: 'acme/shop' }, '--branch'],
  [{ github: 'https://github.com/acme/shop', branch: 'main' }, 'not the path'],
  [{ github: 'acme/private', branch: 'main' }, 'set GITHUB_TOKEN'],
  [{ github: 'acme/sold', branch: 'main' }, 'has moved to buyer/sold'],
  [{ github: 'acme/shop', issuer: 'https://git.test/_services/token', branch: 'main' }, '--repository-id'],
])('refuses the options %j', async (flags, message) => {
  stubApis();
  await expect(ruleOf(flags)).rejects.toThrow(message);
});

test('sends each CI system only its own token', async () => {
  const fetch = stubApis();
  vi.stubEnv('GITHUB_TOKEN', 'for-github');
  vi.stubEnv('GITLAB_TOKEN', '');
  await ruleOf({ github: 'acme/shop', branch: 'main' });
  await ruleOf({ gitlab: 'acme/web/shop', branch: 'main' });
  expect(fetch.mock.calls.map(([, { headers }]) => headers)).toEqual([{ authorization: 'Bearer for-github' }, {}]);
});
