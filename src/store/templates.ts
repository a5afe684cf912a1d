import {
  downloadPinOf,
  equalCanonical,
  haveSameTaskEffects,
  imageRequestOf,
  isSameImage,
  type Service,
  type ServiceImage,
  type ServiceSpec,
  type TaskTemplate,
  taskSpecOf,
} from '../model/index.ts';

/** The templates that a service's accepted spec references. See `Change` for the rules. */
export interface ChosenTemplate {
  readonly specVersion: number;
  readonly previousSpecVersion: number | undefined;
  /** The template for `specVersion`, if it needs to be written. */
  readonly row: TaskTemplate | undefined;
}

/**
 * Chooses the templates for a service whose spec is accepted by the entry at `index`.
 *
 * @param existing The stored service's current template, followed by its previous one.
 */
export function chooseTemplate(service: Service, existing: readonly TaskTemplate[], index: number): ChosenTemplate {
  const old = existing.find((template) => matchesSpec(template, service.Spec, service.Internal.Image));
  const specVersion = old?.SpecVersion ?? index;
  const row = buildTemplate(service, old, specVersion, index);
  return {
    specVersion,
    previousSpecVersion: previousVersion(service, existing, specVersion),
    row: old !== undefined && isSameRow(old, row) ? undefined : row,
  };
}

/**
 * Returns the templates to rewrite because a write that keeps a service's specs has resolved one of their image tags.
 *
 * @param waitingFor Returns the templates that wait for a resolution. An update during the resolution inherits it, so
 *   these can include templates that only tasks still reference.
 */
export function resolvedTemplates(
  before: Service,
  after: Service,
  waitingFor: (request: string) => Iterable<TaskTemplate>,
  index: number,
): readonly TaskTemplate[] {
  const outcomes = new Map<string, ServiceImage>();
  for (const field of ['Image', 'PreviousImage'] as const) {
    const request = imageRequestOf(before.Internal[field]);
    const image = after.Internal[field];
    if (request !== undefined && image !== undefined && image.State !== 'resolving') outcomes.set(request, image);
  }
  return [...outcomes].flatMap(([request, Image]) =>
    [...waitingFor(request)].map((template) => ({ ...template, Image, Internal: { Revision: index } })),
  );
}

/** Returns the current template with the images of its digest, if a write that keeps the service's specs has listed them. */
export function listedTemplates(
  after: Service,
  current: TaskTemplate | undefined,
  index: number,
): readonly TaskTemplate[] {
  const { Image } = after.Internal;
  if (Image === undefined || current === undefined || !isSameImage(current.Image, Image)) return [];
  if (!hasListedImages(Image) || hasListedImages(current.Image)) return [];
  return [{ ...current, Image, Internal: { Revision: index } }];
}

function hasListedImages(image: ServiceImage | undefined): boolean {
  return downloadPinOf(image)?.Images !== undefined;
}

function previousVersion(service: Service, existing: readonly TaskTemplate[], specVersion: number): number | undefined {
  const { PreviousSpec, Spec } = service;
  if (PreviousSpec === undefined) return undefined;
  const { Image, PreviousImage } = service.Internal;
  const template = existing.find((one) => matchesSpec(one, PreviousSpec, PreviousImage));
  if (template !== undefined) return template.SpecVersion;
  return hasSameTemplate(PreviousSpec, Spec) && isSameImage(PreviousImage, Image) ? specVersion : undefined;
}

function buildTemplate(
  service: Service,
  old: TaskTemplate | undefined,
  specVersion: number,
  index: number,
): TaskTemplate {
  const { Spec } = service;
  const { Credentials, Image, Run } = service.Internal;
  const EndpointSpec = old === undefined ? Spec.EndpointSpec : old.EndpointSpec;
  return {
    ServiceID: service.ID,
    SpecVersion: specVersion,
    ServiceName: Spec.Name ?? '',
    ...(Spec.Labels === undefined ? {} : { ServiceLabels: Spec.Labels }),
    Spec: old?.Spec ?? taskSpecOf(Spec),
    ...(EndpointSpec === undefined ? {} : { EndpointSpec }),
    ...(Credentials === undefined ? {} : { Credentials }),
    ...(Image === undefined ? {} : { Image }),
    ...(Run === undefined ? {} : { RunOf: Run.Origin }),
    Internal: { Revision: index },
  };
}

function matchesSpec(template: TaskTemplate, spec: ServiceSpec, image: ServiceImage | undefined): boolean {
  return (
    isSameImage(template.Image, image) &&
    equalCanonical(template.Spec, taskSpecOf(spec)) &&
    equalCanonical(template.EndpointSpec, spec.EndpointSpec) &&
    haveSameTaskEffects(template.ServiceLabels, spec.Labels)
  );
}

function hasSameTemplate(a: ServiceSpec, b: ServiceSpec): boolean {
  return (
    equalCanonical(taskSpecOf(a), taskSpecOf(b)) &&
    equalCanonical(a.EndpointSpec, b.EndpointSpec) &&
    haveSameTaskEffects(a.Labels, b.Labels)
  );
}

function isSameRow(a: TaskTemplate, b: TaskTemplate): boolean {
  return (
    a.ServiceName === b.ServiceName &&
    equalCanonical(a.ServiceLabels, b.ServiceLabels) &&
    equalCanonical(a.Credentials, b.Credentials) &&
    equalCanonical(a.Image, b.Image)
  );
}
