/** Finds out which version of a base image a build would start from. */
import { messageOf } from '../../../../base/index.ts';
import { callApi, responseError } from '../../../../client/index.ts';
import { v1 } from '../../../../contract/index.ts';
import { parseDigest } from '../../../../images/index.ts';
import { isFromRegistry, isImageName, isMutableReference, type PullPolicy } from '../../../../model/index.ts';
import { lacksImageAccess } from '../../../shared/privilege.ts';
import { registryAuthHeader } from '../../stack/registry-auth.ts';
import type { Builder } from './builder.ts';
import { deployBuildError } from './errors.ts';

/** An unreachable registry delays each deployment by this much. */
const REGISTRY_TIMEOUT_MS = 10_000;

export interface BaseVersion {
  /**
   * - `current`: the builder has the registry's version, or it has none and is going to pull that one.
   * - `outdated`: the builder has an earlier version, which it would use by default.
   * - `local`: the builder's image is used, because it comes from no registry, or because the registry has failed.
   * - `unchecked`: the user does not want the registry to be queried.
   */
  readonly kind: 'current' | 'outdated' | 'local' | 'unchecked';
  /** The digest in a registry, or else the image ID. It is empty for an unchecked image that the builder does not have. */
  readonly digest: string;
  readonly warning?: string;
}

/**
 * Compares the builder's copy of a tag with the image in its registry.
 *
 * @throws {RucheError} If neither has the image.
 */
export async function findBaseVersion(
  builder: Builder,
  name: string,
  local: LocalImage | undefined,
  policy: PullPolicy = 'always',
): Promise<BaseVersion> {
  if (!isImageName(name)) throw deployBuildError('deploy-build-stopped', { reason: `"${name}" is not an image name` });
  const pulledDigest = local?.digests[0];
  if (local !== undefined && pulledDigest === undefined) return { kind: 'local', digest: local.id };
  if (policy !== 'always') return { kind: 'unchecked', digest: pulledDigest ?? '' };
  try {
    const digest = await registryDigest(builder, name);
    if (local === undefined || local.digests.includes(digest)) return { kind: 'current', digest };
    // Docker's containerd image store reports the ID as a digest, also for a local build. This fails for such a build.
    if (local.id === pulledDigest) await registryDigest(builder, `${name}@${pulledDigest}`);
    return { kind: 'outdated', digest };
  } catch (error) {
    const reason = `${name} cannot be looked up in its registry: ${messageOf(error)}`;
    if (pulledDigest === undefined)
      throw deployBuildError('deploy-build-stopped', {
        reason: `${reason} (to assume that it is unchanged, add --pull missing)`,
      });
    return { kind: 'local', digest: pulledDigest, warning: `A base image may be outdated, because ${reason}` };
  }
}

/** Reports whether an image is known to have `ONBUILD` triggers. Only its name can show that if the builder has no copy. */
export function hasTriggers(name: string, local: LocalImage | undefined): boolean {
  return name.includes('onbuild') || local?.hasTriggers === true;
}

/** The builder's copy of an image, or the image that it is going to copy from another manager. */
export interface LocalImage {
  readonly id: string;
  /** Its digests in the registry of the name. */
  readonly digests: readonly string[];
  readonly hasTriggers: boolean;
}

interface InspectedImage {
  readonly Id: string;
  readonly RepoDigests?: readonly string[] | null;
  readonly Config?: { readonly OnBuild?: readonly string[] | null } | null;
}

export async function inspectImage(builder: Builder, name: string): Promise<LocalImage | undefined> {
  const { address, isCluster } = builder;
  if (!isImageName(name)) return undefined;
  // The manager would respond as if it had no such image, and record a denial in the audit log.
  if (isCluster && (await lacksImageAccess(address))) return undefined;
  const clusterId = await findInCluster(builder, name);
  const response = await callApi<InspectedImage>(address, `/images/${clusterId ?? name}/json`);
  if (!response.ok && response.status === 404)
    return clusterId === undefined ? undefined : { id: clusterId, digests: [], hasTriggers: false };
  if (!response.ok) throw responseError(response);
  const references = (response.body.RepoDigests ?? []).filter((reference) => isFromRegistry(name, [reference]));
  const digests = references.map((reference) => parseDigest(reference.replace(/.*@/, ''), `the digest of ${name}`));
  return {
    id: parseDigest(response.body.Id, `the ID of ${name}`),
    digests: clusterId === undefined ? digests : [],
    hasTriggers: Boolean(response.body.Config?.OnBuild?.length),
  };
}

/** Returns the ID of the image that the embedded builder takes from the managers under this name, whichever of them has it. */
async function findInCluster({ address, kind, isCluster }: Builder, name: string): Promise<string | undefined> {
  if (kind !== 'embedded' || !isCluster || !isMutableReference(name)) return undefined;
  const response = await callApi(address, v1('GET /base-images', { query: { name } }));
  // A manager that has not been upgraded yet builds only from its own images.
  if (!response.ok && response.status === 404) return undefined;
  if (!response.ok) throw responseError(response);
  const { ID } = response.body;
  return ID === undefined ? undefined : parseDigest(ID, `the ID of ${name}`);
}

async function registryDigest({ address }: Builder, name: string) {
  const auth = await registryAuthHeader({ TaskTemplate: { ContainerSpec: { Image: name } } });
  const options = { timeoutMs: REGISTRY_TIMEOUT_MS, ...(auth && { headers: { 'x-registry-auth': auth } }) };
  const response = await callApi<{ Descriptor: { digest: string } }>(address, `/distribution/${name}/json`, options);
  if (!response.ok) throw responseError(response);
  return parseDigest(response.body.Descriptor.digest, `the digest of ${name}`);
}
