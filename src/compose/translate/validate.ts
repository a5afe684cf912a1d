import { formatList, plainMessageOf, type RucheError } from '../../base/index.ts';
import {
  acceptContainerLabels,
  acceptSpecBeforeImageVolumes,
  type ContainerSpec,
  type ServiceSpec,
  unclearTimeZone,
} from '../../model/index.ts';
import { failureOf, type Place } from './context.ts';

/** The Compose keys that the fields of a spec come from. */
const containerKeys: Readonly<Partial<Record<keyof ContainerSpec, string>>> = {
  Image: 'image',
  Labels: 'labels',
  Hostname: 'hostname',
  Env: 'environment',
  Dir: 'working_dir',
  Groups: 'group_add',
  Privileges: 'security_opt',
  StopSignal: 'stop_signal',
  Mounts: 'volumes',
  Healthcheck: 'healthcheck',
  Hosts: 'extra_hosts',
  DNSConfig: 'dns',
  Secrets: 'secrets',
  Configs: 'configs',
  Sysctls: 'sysctls',
  CapabilityAdd: 'cap_add',
  CapabilityDrop: 'cap_drop',
  Ulimits: 'ulimits',
};
const taskKeys = {
  Resources: 'deploy.resources',
  RestartPolicy: 'deploy.restart_policy',
  Placement: 'deploy.placement',
  Networks: 'networks',
  LogDriver: 'logging',
};
const serviceKeys = {
  Labels: 'deploy.labels',
  Mode: 'deploy.replicas',
  UpdateConfig: 'deploy.update_config',
  RollbackConfig: 'deploy.rollback_config',
  EndpointSpec: 'ports',
};

/** Runs the checks that the API would run on a spec, and reports a failure at the Compose key that caused it. */
export function validateSpec(spec: ServiceSpec, place: Place): void {
  chargeValue(spec, place);
  refuseUnclearTimeZone(spec, place);
  const failure = specFailure(spec, place);
  if (failure === undefined) return;
  // The checks do not name a field, so this looks for the field that fails in the same way on its own.
  const culprit = singleFieldSpecs(spec).find(([, part]) => specFailure(part, place) === failure);
  if (culprit === undefined) place.reject('invalid', failure);
  else place.key(...culprit[0].split('.')).reject('invalid', failure);
}

function refuseUnclearTimeZone(spec: ServiceSpec, place: Place): void {
  const problem = unclearTimeZone(spec);
  if (problem === undefined) return;
  const { reason, line, suggestion } = problem;
  const advice =
    suggestion === undefined ? `name the zone in full, as in ${line}` : `add the label ${suggestion}, or ${line}`;
  place.key('labels').reject('refused', `${reason}; ${advice}`);
}

/** Names the variables of an invalid label instead of its value, which may contain a password. Pipelines log their errors. */
function describeError(error: RucheError, service: Place): string {
  if (error.code !== 'label-value-invalid') return plainMessageOf(error);
  const { label, expected } = error.params;
  const places = [service.key('labels', String(label)), service.key('deploy', 'labels', String(label))];
  const variables = new Set(places.flatMap(({ written }) => written?.at.variables ?? []));
  if (variables.size === 0) return plainMessageOf(error);
  return `label ${label} must be ${expected}, not the value that it gets from ${formatList([...variables])}`;
}

function specFailure(spec: ServiceSpec, place: Place): string | undefined {
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  // Secrets and configs get their IDs when the stack is deployed.
  const ContainerSpec = {
    ...container,
    Secrets: container.Secrets?.map((secret) => ({ ...secret, SecretID: secret.SecretName ?? '' })) ?? [],
    Configs: container.Configs?.map((config) => ({ ...config, ConfigID: config.ConfigName ?? '' })) ?? [],
  };
  const complete = { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
  const validate = () => acceptContainerLabels(acceptSpecBeforeImageVolumes(complete));
  return failureOf(validate, (error) => describeError(error, place));
}

/** Returns a minimal spec for each field of a spec, with the field's Compose key. */
function singleFieldSpecs(spec: ServiceSpec): (readonly [key: string, spec: ServiceSpec])[] {
  const minimal = (service: object, task: object, container: object): ServiceSpec => ({
    Name: 'name',
    ...service,
    TaskTemplate: { ...task, ContainerSpec: { Image: 'image', ...container } },
  });
  const parts = (keys: Readonly<Record<string, string>>, fields: object, wrap: (part: object) => ServiceSpec) =>
    Object.entries(fields).flatMap(([field, value]) => {
      const key = keys[field];
      return key === undefined ? [] : [[key, wrap({ [field]: value })] as const];
    });
  return [
    ...parts(containerKeys, spec.TaskTemplate?.ContainerSpec ?? {}, (part) => minimal({}, {}, part)),
    ...parts(taskKeys, spec.TaskTemplate ?? {}, (part) => minimal({}, part, {})),
    ...parts(serviceKeys, spec, (part) => minimal(part, {}, {})),
  ];
}

/** Charges a spec in full, because many of its parts can be references to one large definition. */
function chargeValue(value: unknown, place: Place): void {
  place.spend('values', 1);
  if (typeof value === 'string') place.spend('bytes', value.length);
  if (typeof value !== 'object' || value === null) return;
  for (const [key, child] of Object.entries(value)) {
    place.spend('bytes', key.length);
    chargeValue(child, place);
  }
}
