import { type Instant, messageOf, sanitizeLine } from '../../../base/index.ts';
import {
  type PullCredentials,
  parentStackOf,
  type RegistryLogin,
  registryLoginId,
  registryOfImage,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';

/** The shortest-lived tokens of the common clouds last an hour, and their helpers cache them for most of it. */
export const CREDENTIAL_REFRESH_MS = 5 * 60_000;

/** Limits what one operator can add to the cluster state. */
const MAX_LOGINS_PER_STACK = 100;
const MAX_PROBLEM_CHARACTERS = 400;

/** Returns the credentials that the cluster has for an image of a service in `stack`. The stack's own login wins, and a preview has those of its stack. */
export function clusterCredentials(
  view: View,
  stack: string | undefined,
  reference: string,
): PullCredentials | undefined {
  const registry = registryOfImage(reference);
  const login =
    view.get('registryLogin', registryLoginId(stack, registry)) ??
    view.get('registryLogin', registryLoginId(parentStackOf(stack), registry)) ??
    view.get('registryLogin', registryLoginId(undefined, registry));
  return login && { RegistryAuth: login.Internal.RegistryAuth };
}

/**
 * Returns the transaction that creates or replaces a login.
 *
 * @throws {RucheError} `too-many-registry-logins`
 */
export function registryLoginCreation(
  view: View,
  Spec: RegistryLogin['Spec'],
  { RegistryAuth }: PullCredentials,
  now: Instant,
): Transaction {
  const ID = registryLoginId(Spec.Stack, Spec.Registry);
  const stored = view.get('registryLogin', ID);
  const siblings = [...view.list('registryLogin')].filter((login) => login.Spec.Stack === Spec.Stack);
  if (stored === undefined && siblings.length >= MAX_LOGINS_PER_STACK)
    throw controlError('too-many-registry-logins', { limit: MAX_LOGINS_PER_STACK });
  const object = { ...(stored ?? { ID, ...initialMeta(view, now) }), Spec, Internal: { Revision: 0, RegistryAuth } };
  return { preconditions: [], changes: [{ kind: 'put', table: 'registryLogin', object, newVersion: true }] };
}

/** Runs a Docker credential helper. The messages of its errors are shown to users, so they contain no secret. */
export type RunCredentialHelper = (helper: string, registry: string, signal: AbortSignal) => Promise<PullCredentials>;

interface HelperInput {
  readonly helper: string;
  readonly registry: string;
  /** A new login cancels the refresh of the one that it replaces. */
  readonly version: number;
}

/** Refreshes the logins that come from a credential helper. It writes only when the credentials or the error change. */
export function credentialRefreshJob(runHelper: RunCredentialHelper): LeaderJob<HelperInput, PullCredentials> {
  return {
    name: 'registry-credentials',
    timeoutMs: 60_000,
    backoff: { initialMs: 5_000, maxMs: 60_000 },
    concurrency: 2,
    keys: (view) => Array.from(view.list('registryLogin'), ({ ID }) => ID),
    changedKeys: ({ changes }) => changes.filter(({ table }) => table === 'registryLogin').map(({ id }) => id),
    input: (view, id) => {
      const login = view.get('registryLogin', id);
      if (login?.Spec.Helper === undefined) return undefined;
      return { helper: login.Spec.Helper, registry: login.Spec.Registry, version: login.Version.Index };
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + CREDENTIAL_REFRESH_MS),
    perform: ({ helper, registry }, signal) => runHelper(helper, registry, signal),
    record: (view, id, outcome) => {
      const login = view.get('registryLogin', id);
      if (login === undefined) return undefined;
      const before = login.Internal;
      const RegistryAuth = outcome.kind === 'succeeded' ? outcome.result.RegistryAuth : before.RegistryAuth;
      const Problem =
        outcome.kind === 'failed' ? sanitizeLine(messageOf(outcome.error)).slice(0, MAX_PROBLEM_CHARACTERS) : undefined;
      if (RegistryAuth === before.RegistryAuth && Problem === before.Problem) return undefined;
      const Internal = { Revision: before.Revision, RegistryAuth, ...(Problem !== undefined && { Problem }) };
      return putIfUnchanged('registryLogin', { ...login, Internal });
    },
  };
}
