/** Finds the image tags that a deployment must resolve to digests. */
import {
  type ImagePin,
  imageReferenceOf,
  isMutableReference,
  normalImageTag,
  type PullPolicy,
  stackId,
  stackRevisionId,
  tagOfReference,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import type { ImageQuery } from '../../../../services/images/index.ts';
import { lastPinOfTag } from '../../../../services/writes/index.ts';
import { reusableCredentials } from '../../revisions/live-content.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { AcceptedRequest } from '../request/accept-request.ts';

/** The image tag of one service of a request. */
export interface TagLookup {
  readonly service: string;
  readonly policy: PullPolicy;
  readonly query: ImageQuery;
  /** Whether the live service already has this tag. Only a lookup can then tell whether the service changes. */
  readonly isDeployed: boolean;
}

/** Lists the tags that must be resolved before a request can be compared with its stack. */
export function tagLookups(view: View, { stack, services, pullPolicies }: AcceptedRequest): TagLookup[] {
  const liveServices = servicesOfStack(view, stack);
  return services.flatMap(({ Spec: spec, Credentials }) => {
    const reference = imageReferenceOf(spec);
    if (!isMutableReference(reference)) return [];
    const service = nameOfSpec(spec);
    const live = liveServices.get(service);
    const liveTag = live && tagOfReference(imageReferenceOf(live.Spec));
    const credentials = Credentials ?? (live && reusableCredentials(live, spec));
    const lastPin = (live && lastPinOfTag(live, reference)) ?? lastBuildOfTag(view, stack, reference);
    const query = { reference, stack, spec, credentials, lastPin, isForDeployment: true };
    const isDeployed = liveTag !== undefined && normalImageTag(liveTag) === normalImageTag(reference);
    return { service, policy: pullPolicies.get(service) ?? 'always', query, isDeployed };
  });
}

/**
 * Returns the image that a tag last stood for in the stack's revisions, if it was built or loaded on a manager. The tag itself
 * is lost with that manager, as in a restore of the cluster, and must not turn into a registry's image of that name.
 */
function lastBuildOfTag(view: View, stack: string, reference: string): ImagePin | undefined {
  const history = view.get('stack', stackId(stack))?.History ?? [];
  const services = history.flatMap(
    ({ Number: number }) => view.get('stackRevision', stackRevisionId(stack, number))?.Internal.Content.Services ?? [],
  );
  const pin = services.findLast(({ Spec, Pin }) => {
    const tag = tagOfReference(imageReferenceOf(Spec));
    return Pin !== undefined && tag !== undefined && normalImageTag(tag) === normalImageTag(reference);
  })?.Pin;
  return pin?.Source === 'cluster' && pin.Origin !== undefined ? pin : undefined;
}
