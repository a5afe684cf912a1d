/** Turns the options of `ruche sso trust add` into the issuer and the claims of a rule. See docs/reference/ci.md. */

import { messageOf } from '../../base/index.ts';
import { GITHUB_ISSUER, type TrustRule } from '../../model/index.ts';
import { fetchThroughProxy } from '../../os/index.ts';
import { accessCliError } from './errors.ts';

const LOOKUP_TIMEOUT_MS = 15_000;

export interface RuleFlags {
  readonly issuer?: string;
  readonly claim?: readonly string[];
  readonly github?: string;
  readonly gitlab?: string;
  readonly branch?: string;
  readonly repositoryId?: number;
  readonly previewsOnly?: true;
}

interface CiSystem {
  readonly issuer: string;
  readonly pathPattern: RegExp;
  /** The names of the claims. `event` names what has started a job. */
  readonly claims: { readonly id: string; readonly path: string; readonly ref: string; readonly event: string };
  /** The value of the claim `event` for a pull request. */
  readonly pullRequestEvent: string;
  /** The environment variable with a token for the API, which a private repository requires. */
  readonly tokenVariable: string;
  /** The field of the API's response that has the path, spelled as in ID tokens. */
  readonly pathField: string;
  /** Returns the URL at which the API describes a repository, unless it cannot be derived from the issuer. */
  repositoryUrl(issuer: string, path: string): string | undefined;
}

const github: CiSystem = {
  issuer: GITHUB_ISSUER,
  pathPattern: /^[\w-]+\/[\w.-]+$/,
  claims: { id: 'repository_id', path: 'repository', ref: 'ref', event: 'event_name' },
  pullRequestEvent: 'pull_request',
  tokenVariable: 'GITHUB_TOKEN',
  pathField: 'full_name',
  // On another server, the ID from github.com would belong to an unrelated repository.
  repositoryUrl: (issuer, path) => (issuer === GITHUB_ISSUER ? `https://api.github.com/repos/${path}` : undefined),
};

const gitlab: CiSystem = {
  issuer: 'https://gitlab.com',
  pathPattern: /^[\w.-]+(\/[\w.-]+)+$/,
  claims: { id: 'project_id', path: 'project_path', ref: 'ref_path', event: 'pipeline_source' },
  pullRequestEvent: 'merge_request_event',
  tokenVariable: 'GITLAB_TOKEN',
  pathField: 'path_with_namespace',
  repositoryUrl: (issuer, path) => `${issuer}/api/v4/projects/${encodeURIComponent(path)}`,
};

const invalidRule = (reason: string) => accessCliError('trust-rule-invalid', { reason });

/**
 * Returns the issuer and the claims that the options describe. With `--github` or `--gitlab`, the rule admits the pushes
 * to one branch of one repository, or its pull requests if it grants only previews. A `--claim` replaces a derived claim
 * with the same name. Without `--repository-id`, this function calls the API of the CI system.
 *
 * @throws {RucheError} `trust-rule-invalid`, `trust-claim-invalid` or `trust-repository-unknown`
 */
export async function ruleOf(flags: RuleFlags): Promise<Pick<TrustRule, 'Issuer' | 'Claims'>> {
  const written = (flags.claim ?? []).map(parseClaim);
  const path = flags.github ?? flags.gitlab;
  if (path === undefined) {
    if (flags.issuer === undefined || flags.branch !== undefined || flags.repositoryId !== undefined)
      throw invalidRule('name a repository with --github or --gitlab, or use only --issuer and --claim');
    return { Issuer: flags.issuer, Claims: written };
  }

  const system = flags.github === undefined ? gitlab : github;
  if (!system.pathPattern.test(path)) throw invalidRule(`"${path}" is not the path of a repository, such as acme/shop`);
  const jobClaims = selectJobs(system, flags);
  const Issuer = flags.issuer ?? system.issuer;
  const { repositoryId: id } = flags;
  const repository = id === undefined ? await lookUpRepository(system, Issuer, path) : { id, path };
  // The ID stops a stranger who registers the path later. The path stops a mistyped ID, and a repository that was given away.
  const claims = { [system.claims.id]: String(repository.id), [system.claims.path]: repository.path, ...jobClaims };
  const derived = Object.entries(claims).map(([Name, Value]) => ({ Name, Value }));
  const kept = derived.filter(({ Name }) => !written.some((claim) => claim.Name === Name));
  return { Issuer, Claims: [...kept, ...written] };
}

function parseClaim(text: string): { Name: string; Value: string } {
  const [Name, Value] = text.split(/=(.*)/s);
  if (!Name || !Value) throw accessCliError('trust-claim-invalid', { text });
  return { Name, Value };
}

/** A branch alone is not enough, because a job for a pull request or a comment can have the `ref` of that branch too. */
function selectJobs({ claims, pullRequestEvent }: CiSystem, { branch, previewsOnly }: RuleFlags) {
  if (branch) return { [claims.ref]: `refs/heads/${branch.replace(/^refs\/heads\//, '')}`, [claims.event]: 'push' };
  if (previewsOnly) return { [claims.event]: pullRequestEvent };
  throw invalidRule('name the protected branch with --branch, or limit the rule to previews with --previews-only');
}

async function lookUpRepository(system: CiSystem, issuer: string, path: string): Promise<{ id: number; path: string }> {
  const unknown = (reason: string) => accessCliError('trust-repository-unknown', { path, reason });
  const url = system.repositoryUrl(issuer, path);
  if (url === undefined) throw unknown('the issuer is not that of github.com');
  const token = url.startsWith('https://') ? process.env[system.tokenVariable] : undefined;
  const headers = token ? { authorization: `Bearer ${token}` } : {};

  const fail = (error: unknown): never => {
    throw unknown(`${url}: ${messageOf((error instanceof Error && error.cause) || error)}`);
  };
  const response = await fetchThroughProxy(url, { headers, signal: AbortSignal.timeout(LOOKUP_TIMEOUT_MS) }).catch(
    fail,
  );
  if (!response.ok)
    throw unknown(`${url}: status ${response.status}; if the repository is private, set ${system.tokenVariable}`);
  const { id, [system.pathField]: actualPath }: Record<string, unknown> = Object(await response.json().catch(fail));
  if (typeof id !== 'number' || typeof actualPath !== 'string') throw unknown(`${url} does not describe a repository`);
  // Both systems redirect the old path of a repository that has moved, possibly to another owner.
  if (actualPath.toLowerCase() !== path.toLowerCase()) throw invalidRule(`${path} has moved to ${actualPath}`);
  return { id, path: actualPath };
}
