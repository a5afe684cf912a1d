import { LEVEL_0_2 } from '../cluster/feature-level.ts';
import type { ServiceId } from '../ids.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta } from '../meta.ts';
import { joinsIngress } from '../network/rules.ts';
import { imageRequestOf, type ServiceImage } from '../service/image.ts';
import type { RunOrigin } from '../service/run.ts';
import type { PullCredentials } from '../service/service.ts';
import type { EndpointSpec, TaskSpec } from '../service/service-spec.ts';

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

/** The key of the ingress network in the `network` index. Templates do not reference that network by ID. */
export const INGRESS = 'ingress';

export const taskTemplateKind: Kind<TaskTemplate, 'network' | 'imageRequest'> = {
  level: LEVEL_0_2,
  indexes: {
    // The networks that the template's tasks join.
    network: (template) =>
      distinctKeys([
        ...(template.Spec.Networks ?? []).map(({ Target }) => Target),
        joinsIngress(template, template.ServiceLabels) ? INGRESS : undefined,
      ]),
    // The resolution that the template's tasks wait for.
    imageRequest: (template) => imageRequestOf(template.Image),
  },
};
