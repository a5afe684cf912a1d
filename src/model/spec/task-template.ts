import type { ServiceId } from '../ids.ts';
import type { InternalMeta } from '../meta.ts';
import type { PullCredentials, ServiceImage } from './image.ts';
import type { RunOrigin } from './run.ts';
import type { EndpointSpec, TaskSpec } from './service-spec.ts';

/**
 * The immutable spec that all tasks of one service version share. It is retained while the service or a task refers to
 * it. Its key in the store is `templateKey(ServiceID, SpecVersion)`.
 */
export interface TaskTemplate {
  readonly ServiceID: ServiceId;
  readonly SpecVersion: number;
  /** The service's name and labels at this version. Container names and labels are derived from them. */
  readonly ServiceName: string;
  readonly ServiceLabels?: Readonly<Record<string, string>>;
  readonly Spec: TaskSpec;
  readonly EndpointSpec?: EndpointSpec;
  readonly Credentials?: PullCredentials;
  /** A copy of the service's `Internal.Image`. A pin never changes once the template has one. */
  readonly Image?: ServiceImage;
  /** Set for a one-off task. */
  readonly RunOf?: RunOrigin;
  readonly Internal: InternalMeta;
}
