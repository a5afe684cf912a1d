import { RucheError, Semaphore, withTimeout } from '../../../base/index.ts';
import {
  type AcceptedRequest,
  describeResolutionFailure,
  findRehearsedBuild,
  findUpload,
  type ImageQuery,
  type ImageResolver,
  type TagLookup,
  tagLookups,
} from '../../../control/index.ts';
import { commandOf, type ImagePin, isUploadPin, parentStackOf, registryOfImage } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { uploadRejection } from '../../access/image-rules.ts';
import { apiError } from '../../errors.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

/** How long a request waits for all its tags, in milliseconds. It leaves time for a manager to copy a new build. */
const RESOLVE_TIMEOUT_MS = 45_000;
const MAX_CONCURRENT_LOOKUPS = 32;

export interface ResolvedRequest {
  readonly request: AcceptedRequest;
  /** Why a tag is left to the deployment, by the name of its service. */
  readonly unresolved: ReadonlyMap<string, string>;
  readonly warnings: readonly string[];
}

/**
 * Pins each service of a request to what its tag stands for now, so that a tag that has moved is a change.
 *
 * @param fingerprint That of the plan which the request applies. If that plan was rehearsed, it keeps its builds.
 * @throws {RucheError} `stack-tag-unchecked` if a tag that is already deployed cannot be resolved, because the service
 *   would otherwise pass as unchanged. `stack-image-absent` if the policy `never` finds no image.
 */
export async function resolveTags(
  { swarm, images, clock }: ApiPorts,
  request: AcceptedRequest,
  fingerprint: string | null,
  signal: AbortSignal,
): Promise<ResolvedRequest> {
  if (images === undefined) return { request, unresolved: new Map(), warnings: [] };
  const view = await consistentView(swarm, signal);
  const lookups = tagLookups(view, request);
  const resolver = sharingRegistryLookups(images);
  const permits = new Semaphore(MAX_CONCURRENT_LOOKUPS);
  const pins = new Map<string, ImagePin>();
  const unresolved = new Map<string, string>();
  const warnings = new Set<string>();
  const failures = await Promise.all(
    lookups.map(async (lookup) => {
      const { reference: image, spec = {} } = lookup.query;
      const rehearsed = fingerprint === null ? undefined : findRehearsedBuild(view, request.stack, fingerprint, spec);
      if (rehearsed !== undefined) {
        pins.set(lookup.service, rehearsed);
        return undefined;
      }
      const deadline = { what: 'the lookup', timeoutMs: RESOLVE_TIMEOUT_MS, signal };
      try {
        const pin = await withTimeout(clock, deadline, (inner) =>
          permits.run(() => pinFor(resolver, lookup, inner), inner),
        );
        if (pin !== undefined) pins.set(lookup.service, pin);
        const builder = pin?.Source === 'cluster' ? view.get('node', pin.Origin?.NodeID ?? '') : undefined;
        if (builder?.Status.State === 'down')
          warnings.add(
            `${image} comes from ${builder.Description?.Hostname}, which is down, so its last deployed build is used`,
          );
      } catch (error) {
        if (error instanceof RucheError && error.code === 'stack-image-absent')
          return rejectedUploadError(view, lookup) ?? error;
        const reason = describeLookupFailure(error, request.stack, image);
        if (lookup.isDeployed) return apiError('stack-tag-unchecked', { image, service: lookup.service, reason });
        // The image may exist only on the workers, or in a registry that only they can reach.
        unresolved.set(lookup.service, reason);
        warnings.add(`the managers cannot resolve ${image}, so the deployment fails unless the nodes can: ${reason}`);
      }
      return undefined;
    }),
  );
  signal.throwIfAborted();
  const failure = failures.find((error) => error !== undefined);
  if (failure !== undefined) throw failure;
  const services = request.services.map((service) => {
    const Pin = pins.get(service.Spec.Name ?? '');
    return Pin === undefined ? service : { ...service, Pin };
  });
  return { request: { ...request, services }, unresolved, warnings: [...warnings].sort() };
}

/** A denied pull recommends `docker login`, in Docker's words, but that alone gives the cluster no credentials. */
function describeLookupFailure(error: unknown, stack: string, image: string): string {
  const reason = describeResolutionFailure(error);
  const isDenied = error instanceof RucheError && (error.kind === 'unauthorized' || error.kind === 'forbidden');
  if (!isDenied) return reason;
  const login = commandOf({
    Kind: 'store-registry-login',
    Stack: parentStackOf(stack) ?? stack,
    Registry: registryOfImage(image),
  });
  return `${reason} (if the image is private, run "${login}")`;
}

/** The resolver ignores an upload that is not trusted enough for its service, which then seems to have no image. */
function rejectedUploadError(view: View, { service, query: { stack, reference, spec = {} } }: TagLookup) {
  const upload = findUpload(view, stack, reference);
  const reason = upload && uploadRejection(view, upload, spec);
  return reason === undefined ? undefined : apiError('stack-upload-rejected', { service, reason });
}

/** Applies the pull policy. As in Compose, an image that was rebuilt in the cluster counts under every policy. */
async function pinFor(
  resolver: ImageResolver,
  { service, policy, query, isDeployed }: TagLookup,
  signal: AbortSignal,
): Promise<ImagePin | undefined> {
  if (policy === 'always' || (policy === 'missing' && !isDeployed)) return resolver.resolve(query, signal);
  const inCluster = await resolver.findInCluster(query, signal).catch((error: unknown) => {
    // The manager that built the image is down. These policies ask for the image that the service has.
    if (error instanceof RucheError && error.code === 'image-origin-unavailable') return undefined;
    throw error;
  });
  // Only `resolve` has the managers copy a build.
  if (inCluster !== undefined) return resolver.resolve(query, signal);
  // An upload that the lookup no longer returns may be an operator's, which the new spec is too privileged to run.
  if (isDeployed && !isUploadPin(query.lastPin)) return query.lastPin;
  if (policy === 'missing') return resolver.resolve(query, signal);
  throw apiError('stack-image-absent', { image: query.reference, service });
}

/** Asks a registry once for each tag. That spares its rate limit, and services with one tag get the same image. */
function sharingRegistryLookups(images: ImageResolver): ImageResolver {
  const started = new Map<string, Promise<ImagePin>>();
  const findInCluster = (query: ImageQuery, signal: AbortSignal) => images.findInCluster(query, signal);
  return {
    findInCluster,
    async resolve(query, signal) {
      const key = JSON.stringify([query.reference, query.credentials]);
      const first = started.get(key);
      if (first === undefined) {
        const pin = images.resolve(query, signal);
        started.set(key, pin);
        return pin;
      }
      // Which of the cluster's images a service may use depends on the service, so those results are not shared.
      const [shared, own] = await Promise.all([first, findInCluster(query, signal)]);
      return shared.Source === 'registry' && own === undefined ? shared : images.resolve(query, signal);
    },
  };
}
