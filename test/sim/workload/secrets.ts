import type { Random } from '../../../src/base/index.ts';
import { StagedView, type Write } from '../../../src/control/index.ts';
import {
  type ContainerSpec,
  type SecretId,
  type ServiceSpec,
  secretReferences,
  timestamp,
} from '../../../src/model/index.ts';
import type { Change, Transaction, View } from '../../../src/store/index.ts';
import type { Request, ServiceParams } from '../plan/request.ts';
import { withProbability } from '../virtual/index.ts';

/** The number is small, so that services share secrets. */
const SECRET_COUNT = 3;

/** Randomly adds a secret to a request that creates a service or changes its image. */
export function withSecret(request: Request, random: Random): Request {
  if (request.kind !== 'create' && request.kind !== 'update') return request;
  if (request.defaultSpec.image === undefined || !withProbability(random, 0.25)) return request;
  const secret = `key${random.below(SECRET_COUNT)}`;
  return request.kind === 'create'
    ? { ...request, defaultSpec: { ...request.defaultSpec, secret } }
    : { ...request, defaultSpec: { ...request.defaultSpec, secret } };
}

/** Returns the secret references of a service. A secret's name also serves as its ID and its target file name. */
export function secretsOf({ secret }: ServiceParams): Pick<ContainerSpec, 'Secrets'> {
  return secret === undefined ? {} : { Secrets: [{ SecretID: secret, SecretName: secret, File: { Name: secret } }] };
}

/** The start of each content that a rotation supplies. */
export const ROTATED = 'rotated ';
/** A container with this content exits immediately. */
export const WRONG_CONTENT = `${ROTATED}wrong`;

/** Returns the content of the named secret. */
export function secretContent(name: string): string {
  return `the secret ${name}`;
}

/**
 * Decides a service's write as if its secrets existed, and adds the missing ones to the transaction. A secret is thus
 * created with the first service that references it.
 */
export function withMissingSecrets(view: View, spec: ServiceSpec, decide: (view: View) => Write): Transaction {
  const secrets = missingSecrets(view, spec);
  if (secrets.length === 0) return decide(view).transaction;
  const staged = new StagedView(view);
  staged.add({ preconditions: [], changes: secrets });
  const { preconditions, changes } = decide(staged).transaction;
  // The workload never removes secrets, so their existence needs no precondition.
  return { preconditions: preconditions.filter(({ table }) => table !== 'secret'), changes: [...changes, ...secrets] };
}

function missingSecrets(view: View, { TaskTemplate }: ServiceSpec): readonly Change[] {
  const createdAt = timestamp(view.storeTime);
  return secretReferences(TaskTemplate?.ContainerSpec ?? {})
    .filter(({ id }) => view.get('secret', id) === undefined)
    .map(({ id, name }) => ({
      kind: 'put',
      table: 'secret',
      newVersion: true,
      object: {
        ID: id as SecretId,
        Version: { Index: 0 },
        CreatedAt: createdAt,
        UpdatedAt: createdAt,
        Spec: { Name: name },
        Internal: { Revision: 0, Data: btoa(secretContent(name)) },
      },
    }));
}
