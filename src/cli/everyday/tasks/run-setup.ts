/** Lets `ruche run` use a service of the project that has not been deployed yet. */
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import type { Stack, StackService } from '../../../compose/index.ts';
import { imageReferenceOf, isPlaceholder, placeholderOf, type Service, STACK_LABEL } from '../../../model/index.ts';
import type { ConnectionOptions } from '../../shared/connection.ts';
import { printNote } from '../../shared/output.ts';
import { findNamesake } from '../../shared/project/name-hint.ts';
import { localProject } from '../../shared/project/project.ts';
import { taskCliError } from './errors.ts';

export interface SetupFlags extends ConnectionOptions {
  /** Whether to start the services that the service depends on. */
  readonly deps: boolean;
  readonly yes?: true;
  readonly accept?: readonly string[];
}

/**
 * Deploys a service of the project in the working directory without tasks, together with the dependencies that the cluster lacks.
 * It changes no other service, and does nothing if the service has been deployed in earnest.
 *
 * @param name The full name of the service.
 * @throws {RucheError} The errors of `ruche deploy`, or `run-aborted` if the deployment fails.
 */
export async function setUpService(daemon: DaemonAddress, name: string, flags: SetupFlags): Promise<void> {
  // The lookup of short names has already reported a project that cannot be read.
  const project = await localProject().catch(() => undefined);
  const [key] = [...(project?.services ?? [])].find(([, fullName]) => fullName === name) ?? [];
  if (project === undefined || key === undefined) return;
  const filters = JSON.stringify({ label: [`${STACK_LABEL}=${project.stack}`] });
  const live = await fetchApi<Service[]>(daemon, `/services?${new URLSearchParams({ filters })}`);
  const deployed = new Set(live.filter(({ Spec }) => !isPlaceholder(Spec)).map(({ Spec }) => Spec.Name));
  if (deployed.has(name)) return;
  // In a clone with another name, a migration would succeed on the empty data of a new stack.
  const mayBeClone = project.isNamedByDirectory && live.length === 0;
  const others = mayBeClone ? await fetchApi<Service[]>(daemon, '/services') : [];
  if (findNamesake(others, project.stack, [...project.services.keys()]) !== undefined) return;

  printNote(`The service ${key} is not deployed yet, so this sets it up without starting it.`);
  const isNeeded = (dependency: string) => flags.deps && !deployed.has(project.services.get(dependency));
  const profile = project.profileOf(key);
  const { deploy } = await import('../deploy/command.ts');
  await deploy([key], {
    ...flags,
    profile: profile === undefined ? undefined : [profile],
    ingress: false,
    usesStderr: true,
    isAgreed: deployed.size === 0,
    adapt: (stack) => asSetup(stack, key, isNeeded),
  });
  if (process.exitCode) throw taskCliError('run-aborted', { reason: `${key} could not be set up` });
}

/** Rewrites a project so that a deployment of `key` writes only its placeholder and the dependencies that it needs. */
function asSetup(stack: Stack, key: string, isNeeded: (dependency: string) => boolean): Stack {
  const neededBy = ({ dependsOn }: StackService) => dependsOn.filter(({ service }) => isNeeded(service));
  const written = new Set([key]);
  // Each service follows the services that it depends on.
  for (const service of stack.services.toReversed())
    if (written.has(service.key)) for (const dependency of neededBy(service)) written.add(dependency.service);

  const services = stack.services.map((service): StackService => {
    if (!written.has(service.key)) return onlyBuildOf(service);
    const spec = service.key === key ? placeholderOf(service.spec) : service.spec;
    return { ...service, spec, dependsOn: neededBy(service) };
  });
  return { ...stack, services };
}

/** Another service may run the image of this one, or build on it. It needs nothing else of it. */
function onlyBuildOf({ spec, directories, absolutePaths, ...service }: StackService): StackService {
  const { Placement = {} } = spec.TaskTemplate ?? {};
  const TaskTemplate = { ContainerSpec: { Image: imageReferenceOf(spec) }, Placement };
  return { ...service, spec: { Name: spec.Name ?? '', TaskTemplate }, dependsOn: [], isBuildOnly: true };
}
