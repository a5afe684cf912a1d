import type { Random } from '../../../src/base/index.ts';
import {
  type ContainerSpec,
  type SecretId,
  type ServiceSpec,
  secretReferences,
  timestamp,
} from '../../../src/model/index.ts';
import type { Change, View } from '../../../src/store/index.ts';
import type { Request, Wish } from '../plan/request.ts';
import { happens } from '../virtual/index.ts';

/** Few, so that services share them. */
const SECRETS = 3;

/** The request with a secret for some services that it makes, or gives another image. */
export function withSecret(request: Request, random: Random): Request {
  if (request.kind !== 'create' && request.kind !== 'update') return request;
  if (request.wish.image === undefined || !happens(random, 0.25)) return request;
  const secret = `key${random.below(SECRETS)}`;
  return request.kind === 'create'
    ? { ...request, wish: { ...request.wish, secret } }
    : { ...request, wish: { ...request.wish, secret } };
}

/** A secret's name is also its id and its target. */
export function secretsOf({ secret }: Wish): Pick<ContainerSpec, 'Secrets'> {
  return secret === undefined ? {} : { Secrets: [{ SecretID: secret, SecretName: secret, File: { Name: secret } }] };
}

/** What the secret of this name holds. */
export function secretText(name: string): string {
  return `the secret ${name}`;
}

/** Secrets are made with the first service that names them. */
export function missingSecrets(view: View, { TaskTemplate }: ServiceSpec): readonly Change[] {
  const at = timestamp(view.storeTime);
  return secretReferences(TaskTemplate?.ContainerSpec ?? {})
    .filter(({ id }) => view.get('secret', id) === undefined)
    .map(({ id, name }) => ({
      kind: 'put',
      table: 'secret',
      newVersion: true,
      object: {
        ID: id as SecretId,
        Version: { Index: 0 },
        CreatedAt: at,
        UpdatedAt: at,
        Spec: { Name: name },
        Internal: { Revision: 0, Data: btoa(secretText(name)) },
      },
    }));
}
