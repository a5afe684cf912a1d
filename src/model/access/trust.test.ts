import { expect, test } from 'vitest';
import { describeJob, findMismatch, findTrustProblem, type TrustRule, trustWarnings } from './trust.ts';

const GITHUB = 'https://token.actions.githubusercontent.com';

function rule(claims: string, Issuer = GITHUB): TrustRule {
  const pairs = claims
    .split(' ')
    .filter(Boolean)
    .map((claim) => claim.split('='));
  return { Issuer, Claims: pairs.map(([Name = '', Value = '']) => ({ Name, Value })), TTLSeconds: 600 };
}

test.each([
  ['', 'every repository'],
  ['ref=refs/heads/main environment=production', 'every repository'],
  ['job_workflow_ref=acme/workflows/.github/workflows/deploy.yml@refs/heads/main', 'every repository'],
  ['sub=environment:production', 'every repository'],
  ['sub=repo:acme/*', 'wildcard'],
  ['repository_id=1 ref=a ref=b', 'repeated'],
  ['repository_id=1 aud=a', 'claim aud'],
])('refuses a rule with the claims "%s"', (claims, problem) => {
  expect(findTrustProblem(rule(claims))).toContain(problem);
});

test('any issuer needs a claim that identifies a repository or its owner', () => {
  expect(findTrustProblem(rule('ref=main', 'https://git.example'))).toContain('every repository');
  for (const claims of ['repository_id=1', 'namespace_id=1', 'sub=repo:acme/shop:pull_request'])
    expect(findTrustProblem(rule(claims))).toBeUndefined();
});

test.each([
  ['repository_id=1 ref=refs/heads/main event_name=push', []],
  ['project_id=1 ref=main ref_type=branch pipeline_source=push', []],
  ['repository_id=1 ref=refs/heads/main', ['a pull request or a comment']],
  ['repository_owner_id=1 ref=refs/heads/main event_name=push', ['every repository']],
  ['namespace_id=1 environment=production', ['every repository']],
  ['sub=repository_owner_id:1:environment:production', ['same name', 'every repository']],
  ['repository_owner_id=1 sub=repo:acme/shop:environment:production', []],
  ['repository_id=1 ref=refs/heads/main event_name=pull_request_target', ['unreviewed code']],
  ['repository_id=1 sub=repo:acme/shop:pull_request', ['unreviewed code']],
  ['repository_id=1 ref=refs/pull/1/merge environment=test', ['unreviewed code']],
  ['project_id=1 ref_protected=false', ['unreviewed code']],
  ['project_id=1 environment=test pipeline_source=merge_request_event', ['unreviewed code']],
  ['repository=acme/shop environment=production', ['same name']],
  ['repository_id=1', ['every branch']],
  ['project_id=1 ref=main pipeline_source=push', ['a tag']],
])('warns of what the claims "%s" leave open', (claims, warnings) => {
  expect(trustWarnings(rule(claims), [{ Role: 'operator', Stack: 'shop' }])).toEqual(
    warnings.map((text) => expect.stringContaining(text)),
  );
});

test('does not warn of other repositories or of unreviewed code if the jobs can deploy only previews', () => {
  const previews = { Role: 'operator', Stack: 'shop', PreviewsOnly: true } as const;
  expect(trustWarnings(rule('repository_id=1'), [previews])).toEqual([]);
  expect(trustWarnings(rule('repository_owner_id=1 event_name=pull_request'), [previews])).toEqual([]);
  expect(trustWarnings(rule('repository_id=1'), [previews, { Role: 'viewer' }])).toHaveLength(1);
});

test('compares whole values, and names the repository before any other claim', () => {
  const main = rule('ref=main project_id=12');
  expect(findMismatch(main, { ref: 'main', project_id: 12 })).toBeUndefined();
  expect(findMismatch(main, { ref: 'test', project_id: '123' })).toBe('project_id');
  for (const ref of ['main2', 'Main', ['main'], undefined])
    expect(findMismatch(main, { ref, project_id: '12' })).toBe('ref');
});

test('names a job of GitLab or of an unknown system, without control characters', () => {
  expect(describeJob({ project_path: 'acme/shop', job_id: '9', user_login: 'bob' })).toBe('acme/shop job 9 by bob');
  expect(describeJob({ sub: 'a\u001b[2Jb' })).toBe('a [2Jb');
});
