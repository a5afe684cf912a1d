import { RucheError, withTimeout } from '../../../../base/index.ts';
import { lastPinOfTag, needsResolution, stackOf } from '../../../../control/index.ts';
import {
  equalCanonical,
  type ImagePin,
  imageReferenceOf,
  isImageName,
  isMutableReference,
  normalImageTag,
  pinOf,
  type Service,
  type ServiceSpec,
} from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import type { Exchange } from '../../../http/exchange.ts';
import type { Route } from '../../../http/route.ts';
import type { ApiPorts } from '../../../ports.ts';

/** How long a write waits for the managers to look through their images, in milliseconds. */
const LOOKUP_TIMEOUT_MS = 1_000;

/**
 * Returns the image that the cluster has under a spec's tag, so that the write can pin it without a second Raft entry.
 * If there is none, or the result is not ready at once, the leader resolves the tag after the write.
 */
export async function findLatestPin(
  ports: ApiPorts,
  spec: ServiceSpec,
  { signal }: Exchange,
): Promise<ImagePin | undefined> {
  const reference = imageReferenceOf(spec);
  const { images, clock } = ports;
  const view = ports.swarm.manager()?.view();
  if (images === undefined || view === undefined || !isPinnable(ports, reference)) return undefined;
  const [service] = view.byName('service', spec.Name ?? '');
  if (service !== undefined && !needsLatestPin(service, spec)) return undefined;
  const lastPin = service && lastPinOfTag(service, reference);
  const query = { reference, stack: stackOf({ Spec: spec }), spec, credentials: undefined, lastPin };
  const deadline = { what: `looking up image ${reference}`, timeoutMs: LOOKUP_TIMEOUT_MS, signal };
  try {
    return await withTimeout(clock, deadline, async (inner) => {
      const pin = await images.findInCluster(query, inner);
      // No task runs an image that the loss of one manager would destroy. If copying takes longer, the leader waits for it.
      if (pin?.Source === 'cluster' && (service === undefined || needsResolution(service, spec)))
        for (const { ID } of pin.Images) await ports.imageCopies?.()?.replicate(ID, inner);
      return pin;
    });
  } catch (error) {
    // The leader repeats the lookup and reports its error.
    if (error instanceof RucheError) return undefined;
    throw error;
  }
}

/** An update that keeps its pin needs the lookup only for the warning that the image was rebuilt. Scaling gets none. */
function needsLatestPin(service: Service, spec: ServiceSpec): boolean {
  if (needsResolution(service, spec)) return true;
  return pinOf(service.Internal.Image)?.Source === 'cluster' && equalCanonical(service.Spec.Mode, spec.Mode);
}

function isPinnable({ swarm }: ApiPorts, reference: string): boolean {
  const view = swarm.manager()?.view();
  return view !== undefined && isImageName(reference) && isMutableReference(reference);
}

/**
 * Keeps `GET /distribution/{name}/json` from querying a registry about a name that was built or loaded in the cluster. The
 * docker CLI would write the registry's digest into the spec, and the service would run an unrelated image. Other routes
 * are returned unchanged.
 */
export function withClusterImageCheck(ports: ApiPorts, route: Route): Route {
  const { images } = ports;
  if (images === undefined || !route.path.startsWith('/distribution/')) return route;
  return {
    ...route,
    handle: async (exchange) => {
      const reference = exchange.param('name');
      const query = { reference, stack: undefined, credentials: undefined };
      if (!isPinnable(ports, reference)) return await route.handle(exchange);
      if (isUploaded(ports, reference, exchange) || (await images.findInCluster(query, exchange.signal)) !== undefined)
        throw apiError('image-in-cluster', { image: reference });
      return await route.handle(exchange);
    },
  };
}

/**
 * The request names no stack, so any stack that the caller operates counts. The tag then stays in the spec, and the
 * cluster resolves it for the stack of the service.
 */
function isUploaded({ swarm }: ApiPorts, reference: string, { identity }: Exchange): boolean {
  const name = normalImageTag(reference);
  const uploads = swarm.manager()?.view().byName('imageUpload', name) ?? [];
  return uploads.some(({ Spec }) => Spec.Name === name && (identity?.permissions.operates(Spec.Stack) ?? true));
}
