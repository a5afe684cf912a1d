/** Keeps the container labels that Ruche derives from a Compose file from restarting services needlessly. */
import {
  COMPOSE_SERVICE_LABEL,
  CONTAINER_NAME_LABEL,
  DERIVED_CONTAINER_LABELS,
  mountsApiSocket,
  type RevisionService,
  type Service,
  type ServiceSpec,
  WRITABLE_FILES_LABEL,
} from '../../../../../model/index.ts';

const labelsOf = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec?.Labels ?? {};

/** Reports whether a deployment gives a stack its first service with the API socket. */
export function addsSocketUser(live: Iterable<Service>, requested: readonly RevisionService[]): boolean {
  const hasSocket = ({ Spec }: Service | RevisionService) => mountsApiSocket(Spec);
  return requested.some(hasSocket) && ![...live].some(hasSocket);
}

/**
 * Returns `spec` with the container labels that Ruche has derived for the live service, such as those for
 * `container_name`. The caller uses this unless the containers change anyway, so that a database is not restarted for
 * labels that the user has not written.
 *
 * @param needsNames Whether a new service may look for the containers by their `container_name`, which cannot wait.
 */
export function withLiveDerivedLabels(spec: ServiceSpec, live: ServiceSpec, needsNames: boolean): ServiceSpec {
  const deferred = deferrableLabels(spec, live, needsNames);
  const isDerived = ([label]: readonly [string, string]) => deferred.includes(label);
  if (![spec, live].some((each) => Object.entries(labelsOf(each)).some(isDerived))) return spec;
  const written = Object.entries(labelsOf(spec)).filter((entry) => !isDerived(entry));
  const Labels = Object.fromEntries([...written, ...Object.entries(labelsOf(live)).filter(isDerived)]);
  return {
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, Labels } },
  };
}

/**
 * Returns the derived labels whose change can wait until the containers are replaced for another reason. If both specs
 * have a kind of label, a difference comes from the Compose file, such as from `expose` or `:ro`, and must take effect
 * now.
 */
function deferrableLabels(spec: ServiceSpec, live: ServiceSpec, needsNames: boolean): string[] {
  const isInBoth = (label: string) => label in labelsOf(spec) && label in labelsOf(live);
  const followsFile = isInBoth(COMPOSE_SERVICE_LABEL) || (needsNames && CONTAINER_NAME_LABEL in labelsOf(spec));
  const labels = followsFile ? [] : [...DERIVED_CONTAINER_LABELS];
  if (!(WRITABLE_FILES_LABEL in labelsOf(live))) labels.push(WRITABLE_FILES_LABEL);
  return labels;
}
