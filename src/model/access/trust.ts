/** The rules by which CI jobs log in with the ID tokens of their CI system. See docs/design/logins.md#ci-jobs. */
import type { Grant } from './grant.ts';

/** The jobs that may act as a user. */
export interface TrustRule {
  /** The exact value of the claim `iss`. */
  readonly Issuer: string;
  /** A token must have each of these claims with exactly this value. */
  readonly Claims: ReadonlyArray<{ readonly Name: string; readonly Value: string }>;
  /** How long a job's token lasts after its last renewal. */
  readonly TTLSeconds: number;
}

type RequiredClaim = TrustRule['Claims'][number];

/** The verified claims of an ID token. */
export type TokenClaims = Readonly<Record<string, unknown>>;

/** The claims of GitHub, Forgejo and GitLab that identify a repository or its owner, and that are never reassigned. */
const ID_CLAIMS = ['repository_id', 'repository_owner_id', 'project_id', 'namespace_id'];
/** The claims that do so by a name, which someone else can register after a rename or a removal. */
const NAME_CLAIMS = ['repository', 'repository_owner', 'project_path', 'namespace_path', 'sub'];
/** The claims that limit a rule to a part of a repository's jobs. */
const BRANCH_CLAIMS = ['ref', 'ref_path', 'ref_protected', 'environment', 'workflow_ref', 'ci_config_ref_uri', 'sub'];
/** The claims that only the jobs of one repository have, apart from `sub`. */
const REPOSITORY_CLAIMS = ['repository_id', 'project_id', 'repository', 'project_path', 'workflow_ref'];
/** Matches a claim, as `NAME=VALUE`, that selects the jobs of pull requests, comments or unprotected branches. */
const UNREVIEWED_CLAIM = new RegExp(
  [
    '^event_name=(pull_request.*|issue_comment|workflow_run)$',
    '^pipeline_source=(merge_request|external_pull_request)_event$',
    '^ref(_path)?=refs/(pull|merge-requests)/',
    '^ref_protected=false$',
    '^sub=.*:pull_request$',
  ].join('|'),
);
/** The claims that every login checks in its own way. */
const RESERVED_CLAIMS = ['iss', 'aud', 'exp', 'nbf', 'iat'];

export const GITHUB_ISSUER = 'https://token.actions.githubusercontent.com';
/** Any repository on GitHub can choose a format for its subjects that leaves the repository out, such as `environment:production`. */
const GITHUB_SUBJECT_WITH_OWNER = /^(repo|repository(_owner)?(_id)?):/;

const MAX_JOB_NAME_PART = 100;

function identifiesOwner({ Issuer }: TrustRule, { Name, Value }: RequiredClaim): boolean {
  if (Name === 'sub' && Issuer.startsWith(GITHUB_ISSUER)) return GITHUB_SUBJECT_WITH_OWNER.test(Value);
  return ID_CLAIMS.includes(Name) || NAME_CLAIMS.includes(Name);
}

/** Returns why a rule is unsafe or cannot work. Every issuer counts as public, because any server may let strangers register. */
export function findTrustProblem(rule: TrustRule): string | undefined {
  const names = rule.Claims.map(({ Name }) => Name);
  const reserved = names.find((name) => RESERVED_CLAIMS.includes(name));
  if (reserved !== undefined) return `every login checks the claim ${reserved}, so a rule cannot set it`;
  const repeated = names.find((name, index) => names.indexOf(name) !== index);
  if (repeated !== undefined) return `the claim ${repeated} is repeated; create a rule for each value`;
  const pattern = rule.Claims.find(({ Value }) => Value.includes('*'));
  if (pattern !== undefined) return `the claim ${pattern.Name} has a wildcard, but values must match exactly`;
  if (rule.Claims.some((claim) => identifiesOwner(rule, claim))) return undefined;
  return `the rule would admit every repository of ${rule.Issuer}; add a claim that identifies yours: repository_id for GitHub and Forgejo, project_id for GitLab, or else sub`;
}

/** Returns a sentence for each way in which a valid rule admits more jobs than its author may expect. */
export function trustWarnings(rule: TrustRule, grants: readonly Grant[]): string[] {
  const has = (...names: readonly string[]) => rule.Claims.some(({ Name }) => names.includes(Name));
  const hasBareRef = rule.Claims.some(({ Name, Value }) => Name === 'ref' && !Value.startsWith('refs/'));
  // Previews are meant for unreviewed code.
  const isForPreviews = grants.length > 0 && grants.every(({ PreviewsOnly }) => PreviewsOnly);
  const warnings = [
    !has(...ID_CLAIMS) &&
      'The rule has no ID, so it also admits whoever registers the same name later. If your issuer has the claim repository_id or project_id, add it.',
    !isForPreviews &&
      !rule.Claims.some(identifiesRepository) &&
      'The rule admits every repository of its owner, and so everyone who can create one there. To limit it, add the claim repository_id or project_id.',
    !isForPreviews && describeUnreviewedCode(rule),
    hasBareRef &&
      !has('ref_type') &&
      'On GitLab, the rule also admits a tag with the name of the branch, unless you add ref_type=branch. On GitHub and Forgejo, a ref starts with refs/heads/.',
  ];
  return warnings.filter((warning) => typeof warning === 'string');
}

function identifiesRepository({ Name, Value }: RequiredClaim): boolean {
  if (Name !== 'sub') return REPOSITORY_CLAIMS.includes(Name);
  // An organization on GitHub can choose a format for its subjects that names only the owner.
  return !Value.startsWith('repository_owner') || /:repo(sitory(_id)?)?:/.test(Value);
}

/** Returns a warning if the jobs that a rule admits can run code that is not on a chosen branch. */
function describeUnreviewedCode({ Claims }: TrustRule): string | undefined {
  const has = (...names: readonly string[]) => Claims.some(({ Name }) => names.includes(Name));
  const unreviewed = Claims.find(({ Name, Value }) => UNREVIEWED_CLAIM.test(`${Name}=${Value}`));
  if (unreviewed !== undefined)
    return `With ${unreviewed.Name}=${unreviewed.Value}, the rule admits jobs that can run unreviewed code. Limit it with --previews-only.`;
  if (!has(...BRANCH_CLAIMS))
    return 'The rule admits the jobs of every branch, and so everyone who can push one. To limit it, add the claim ref or environment.';
  if (has('ref', 'ref_path') && !has('event_name', 'pipeline_source', 'environment'))
    return 'A job for a pull request or a comment can have the ref of that branch too, and run unreviewed code. Add the claim event_name=push, or pipeline_source=push on GitLab.';
  return undefined;
}

/** Returns a claim as text. An array or an object has no text, so it matches no rule. */
export function claimText(claims: TokenClaims, name: string): string | undefined {
  const value = claims[name];
  return ['string', 'number', 'boolean'].includes(typeof value) ? String(value) : undefined;
}

/**
 * Returns the name of the first claim that does not match, or `undefined` if the rule admits the token. The claims that identify
 * the repository come first, so that a stranger learns nothing about the others.
 */
export function findMismatch(rule: TrustRule, claims: TokenClaims): string | undefined {
  const mismatches = rule.Claims.filter(({ Name, Value }) => claimText(claims, Name) !== Value);
  return (mismatches.find((claim) => identifiesOwner(rule, claim)) ?? mismatches[0])?.Name;
}

/** Names the job of a token, as in `acme/shop run 1234 by alice`. */
export function describeJob(claims: TokenClaims): string {
  const first = (...names: readonly string[]) =>
    names
      .map((name) => claimText(claims, name))
      .find(Boolean)
      ?.slice(0, MAX_JOB_NAME_PART)
      .replace(/\p{C}/gu, ' ');
  const [run, job, actor] = [first('run_id'), first('job_id'), first('actor', 'user_login')];
  const source = first('repository', 'project_path', 'sub') ?? 'unknown';
  return [source, run && `run ${run}`, job && `job ${job}`, actor && `by ${actor}`].filter(Boolean).join(' ');
}

/** Returns the claim `aud` that selects a user's rule. The ID ties a token to one rule of one cluster, and the name is for people. */
export function audienceOf({ ID, Spec }: { readonly ID: string; readonly Spec: { readonly Name: string } }): string {
  return `ruche:${Spec.Name}:${ID}`;
}

/** Returns the user ID in an audience. */
export function userIdOfAudience(audience: string): string | undefined {
  return /^ruche:[^:]+:(\w+)$/.exec(audience)?.[1];
}
