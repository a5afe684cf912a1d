import { modelError } from '../errors.ts';
import type { ContainerSpec, Mount } from './container-spec.ts';
import type { ServiceSpec, TaskSpec, UpdateConfig } from './service-spec.ts';

/** The API minor version that added cluster volume mounts. */
const CLUSTER_MOUNTS_MINOR = 42;

/**
 * Runs the checks that Docker Engine makes while it converts a service spec, before SwarmKit sees it. They run in
 * Docker's order, and their messages have no gRPC prefix.
 */
export function checkConversion(spec: ServiceSpec, apiMinor: number): void {
  const task = spec.TaskTemplate ?? {};
  checkRuntime(spec, task, apiMinor);
  checkEnum(task.RestartPolicy?.Condition, ['any', 'none', 'on-failure'], 'restart-condition-invalid');
  checkRollout(spec.UpdateConfig);
  checkRollout(spec.RollbackConfig);
  checkEnum(spec.EndpointSpec?.Mode, ['vip', 'dnsrr'], 'resolution-mode-invalid');
  const { Replicated, Global, ReplicatedJob, GlobalJob } = spec.Mode ?? {};
  const modes = [Replicated, Global, ReplicatedJob, GlobalJob].filter((mode) => mode !== undefined);
  if (modes.length > 1) throw modelError('service-modes');
}

function checkRuntime(spec: ServiceSpec, task: TaskSpec, apiMinor: number): void {
  const runtime: string = task.Runtime ?? '';
  if (runtime === '' || runtime === 'container') {
    if (task.ContainerSpec === undefined) throw modelError('runtime-mismatch');
    checkContainer(task.ContainerSpec, apiMinor);
    return;
  }
  if (runtime !== 'plugin') throw modelError('runtime-unsupported');
  if (task.PluginSpec === undefined) throw modelError('runtime-mismatch');
  if (spec.Mode?.Replicated !== undefined) throw modelError('plugin-mode');
  throw modelError('plugin-experimental');
}

function checkContainer(container: ContainerSpec, apiMinor: number): void {
  const { CredentialSpec, Seccomp, AppArmor } = container.Privileges ?? {};
  if (CredentialSpec !== undefined) {
    const { Config = '', File = '', Registry = '' } = CredentialSpec;
    const reason = credentialProblem(Config, File, Registry);
    if (reason !== undefined) throw modelError('credential-spec-invalid', { reason });
  }
  checkEnum(Seccomp?.Mode, ['default', 'unconfined', 'custom'], 'seccomp-mode-invalid');
  checkEnum(AppArmor?.Mode, ['default', 'disabled'], 'apparmor-mode-invalid');
  for (const { File, Runtime } of container.Configs ?? []) {
    if (File === undefined && Runtime === undefined) {
      throw modelError('config-reference-invalid', { reason: 'either File or Runtime should be set' });
    }
    if (File !== undefined && Runtime !== undefined) {
      throw modelError('config-reference-invalid', { reason: 'cannot specify both File and Runtime' });
    }
  }
  for (const mount of container.Mounts ?? []) checkMount(mount, apiMinor);
}

function credentialProblem(config: string, file: string, registry: string): string | undefined {
  if (config !== '' && file !== '') return 'cannot specify both "config" and "file" credential specs';
  if (config !== '' && registry !== '') return 'cannot specify both "config" and "registry" credential specs';
  if (file !== '' && registry !== '') return 'cannot specify both "file" and "registry" credential specs';
  if (config + file + registry !== '') return undefined;
  return 'must either provide "file", "registry", or "config" for credential spec';
}

const propagations = ['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'];

function checkMount(mount: Mount, apiMinor: number): void {
  const types = ['bind', 'volume', 'tmpfs', 'npipe', ...(apiMinor >= CLUSTER_MOUNTS_MINOR ? ['cluster'] : [])];
  const type: string = mount.Type ?? '';
  if (type !== '' && !types.includes(type.toLowerCase())) throw modelError('mount-type-invalid', { value: type });
  const propagation: string = mount.BindOptions?.Propagation ?? '';
  if (propagation !== '' && !propagations.includes(propagation.toLowerCase())) {
    throw modelError('mount-propagation-invalid', { value: propagation });
  }
}

function checkRollout(config: UpdateConfig | undefined): void {
  checkEnum(config?.FailureAction, ['pause', 'continue', 'rollback'], 'update-action-invalid');
  checkEnum(config?.Order, ['stop-first', 'start-first'], 'update-order-invalid');
}

type EnumErrorCode =
  | 'restart-condition-invalid'
  | 'resolution-mode-invalid'
  | 'seccomp-mode-invalid'
  | 'apparmor-mode-invalid'
  | 'update-action-invalid'
  | 'update-order-invalid';

function checkEnum(value: string | undefined, allowed: readonly string[], code: EnumErrorCode): void {
  if (value !== undefined && value !== '' && !allowed.includes(value)) throw modelError(code, { value });
}
