import { assert } from '../../base/index.ts';
import { credentialKind, httpsEndpointKind, userKind } from '../access/kinds.ts';
import { backupChainKind } from '../backup/chain.ts';
import { backupRecordKind, backupRepositoryKind } from '../backup/kinds.ts';
import { clusterRestoreKind, recoveryKind } from '../backup/recovery.ts';
import { imageUploadKind, registryLoginKind, replicatedImageKind } from '../image-catalog/kinds.ts';
import { acmeAccountKind, certificateFailureKind, certificateKind, ingressCaKind } from '../ingress/certificate.ts';
import type { ApiObject } from '../json/api-form.ts';
import type { Kind, RelatedObjects } from '../kind.ts';
import { destinationKind } from '../notification/destination.ts';
import { configKind } from '../secret/config.ts';
import { secretKind } from '../secret/secret.ts';
import { cloneKind } from '../stack/clone.ts';
import { stackRevisionKind } from '../stack/revision.ts';
import { stackKind, stackOperationKind } from '../stack/stack.ts';
import { trashedObjectKind } from '../stack/trash.ts';
import { stackVariablesKind } from '../stack/variables.ts';
import { volumeKind } from '../volume/volume.ts';
import { volumeHoldKind } from '../volume/volume-hold.ts';
import { volumeRecordKind } from '../volume/volume-record.ts';
import { volumeOperationKind } from '../volume-operation/volume-operation.ts';
import { clusterKind } from './cluster.ts';
import { networkKind } from './network.ts';
import { nodeKind } from './node.ts';
import { serviceKind } from './service.ts';
import { taskKind } from './task.ts';
import { taskTemplateKind } from './task-template.ts';

/**
 * Every kind of stored object. This is the only list of them; docs/checklists/new-kind.md explains how to add one.
 *
 * Snapshots are written in this order. Nodes and services precede tasks so that restored tasks can share their ID
 * strings.
 */
const registry = {
  cluster: clusterKind,
  node: nodeKind,
  service: serviceKind,
  task: taskKind,
  template: taskTemplateKind,
  network: networkKind,
  secret: secretKind,
  config: configKind,
  volume: volumeKind,
  user: userKind,
  credential: credentialKind,
  endpoint: httpsEndpointKind,
  certificate: certificateKind,
  ingressCa: ingressCaKind,
  acmeAccount: acmeAccountKind,
  certificateFailure: certificateFailureKind,
  stack: stackKind,
  stackRevision: stackRevisionKind,
  replicatedImage: replicatedImageKind,
  imageUpload: imageUploadKind,
  registryLogin: registryLoginKind,
  backupRepository: backupRepositoryKind,
  backupRecord: backupRecordKind,
  volumeHold: volumeHoldKind,
  destination: destinationKind,
  volumeRecord: volumeRecordKind,
  clusterRestore: clusterRestoreKind,
  recovery: recoveryKind,
  volumeOperation: volumeOperationKind,
  stackVariables: stackVariablesKind,
  trashedObject: trashedObjectKind,
  operation: stackOperationKind,
  clone: cloneKind,
  backupChain: backupChainKind,
};

type Registry = typeof registry;

export type KindName = keyof Registry;

/** The type of the objects of each kind. */
export type KindObjects = { readonly [K in KindName]: Registry[K] extends Kind<infer T, infer _Index> ? T : never };

/** The names of a kind's secondary indexes. */
export type IndexName<K extends KindName> = keyof Registry[K]['indexes'] & string;

/** The mapped type lets generic code pair `kinds[name]` with `KindObjects[name]` without a cast. */
export const kinds: { readonly [K in KindName]: Kind<KindObjects[K], IndexName<K>> } = registry;

export const kindNames = Object.keys(registry) as readonly KindName[];

/** Returns the name of an object (the hostname of a node), or an empty string if it has none. */
export function nameOf<K extends KindName>(kind: K, object: KindObjects[K]): string {
  return kinds[kind].nameOf?.(object) ?? '';
}

/**
 * Returns an object as a client of API version 1.`apiMinor` sees it. Every kind copies an allowlist of fields, in the
 * order and with the zero values of Docker's structs, so `Internal` and the data of secrets never leave the server.
 */
export function present<K extends KindName>(
  kind: K,
  object: KindObjects[K],
  apiMinor: number,
  related: RelatedObjects = {},
): ApiObject {
  const presenter = kinds[kind].present;
  assert(presenter !== undefined, 'the kind has an API representation', { kind });
  return presenter(object, apiMinor, related);
}
