import {
  acceptConfigSpec,
  acceptSecretSpec,
  type Config,
  type ConfigId,
  canonicalSecretSpec,
  checkOnlyLabels,
  checkUnused,
  newId,
  type PayloadKind,
  payloadOf,
  type Secret,
  type SecretId,
  type SecretSpec,
} from '../../../model/index.ts';
import type { Change, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { initialMeta, type Write, type WriteContext } from '../../runtime/write-context.ts';

/**
 * Decides the creation of a secret or config. A config spec is a secret spec without a driver, so one type covers both.
 *
 * @throws {RucheError} If the spec is invalid, or its name is taken.
 */
export function payloadCreation(view: View, table: PayloadKind, requested: SecretSpec, context: WriteContext): Write {
  const accept = table === 'secret' ? acceptSecretSpec : acceptConfigSpec;
  const { Data = '', ...Spec } = accept(requested, context.apiMinor);
  const { Name: name = '' } = Spec;
  const [namesake] = view.byName(table, name);
  if (namesake !== undefined)
    throw controlError(namesake.Internal.IsHidden ? 'payload-name-kept' : 'payload-name-taken', {
      object: table,
      name,
    });
  const id = newId(context.random);
  const meta = initialMeta(view, context.now);
  // A secret's data is stored under `Internal`, which never reaches clients.
  const object: Secret | Config =
    table === 'secret'
      ? { ID: id as SecretId, ...meta, Spec, Internal: { Revision: 0, Data } }
      : { ID: id as ConfigId, ...meta, Spec: { ...Spec, Data }, Internal: { Revision: 0 } };
  const transaction: Transaction = {
    preconditions: [
      { kind: 'absent', table, id },
      { kind: 'nameFree', table, name },
    ],
    changes: [putChange(table, object)],
  };
  return { id, name, transaction, warnings: [] };
}

/**
 * Returns the transaction that replaces the labels of a secret or config.
 *
 * @throws {RucheError} `only-labels` if the requested spec has another name or other data.
 */
export function payloadUpdate(table: PayloadKind, stored: Secret | Config, requested: SecretSpec): Transaction {
  const spec = canonicalSecretSpec(requested);
  checkOnlyLabels({ ...stored.Spec, Data: payloadOf(stored).Data }, spec);
  const { Labels: _before, ...unchanged } = stored.Spec;
  const Spec = { ...unchanged, ...(spec.Labels && { Labels: spec.Labels }) };
  return {
    preconditions: [{ kind: 'version', table, id: stored.ID, index: stored.Version.Index }],
    changes: [putChange(table, { ...stored, Spec })],
  };
}

/** Returns the transaction that removes a secret or config. Throws if a service uses it. */
export function payloadRemoval(view: View, table: PayloadKind, { ID: id, Spec }: Secret | Config): Transaction {
  checkUnused(table, { id, name: Spec.Name ?? '' }, view.find('service', table, id));
  const [routed] = table === 'secret' ? view.find('service', 'routeSecret', Spec.Name ?? '') : [];
  if (routed !== undefined)
    throw controlError('route-secret-in-use', { name: Spec.Name ?? '', service: routed.Spec.Name ?? '' });
  return {
    preconditions: [
      { kind: 'exists', table, id },
      { kind: 'unused', table, id },
    ],
    changes: [{ kind: 'remove', table, id }],
  };
}

function putChange(table: PayloadKind, object: Secret | Config): Change {
  return { kind: 'put', table, object, newVersion: true } as Change; // Callers pass an object that belongs to `table`.
}
