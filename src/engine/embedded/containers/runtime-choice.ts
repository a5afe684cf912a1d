import type { EngineContext } from '../context.ts';
import { type RuntimeName, suitsCrun } from '../runtime/differences.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { resolveProcessPrivileges } from '../security/plan.ts';
import { type ContainerRecord, runtimeNameOf } from './record.ts';

/** Returns the runtime of a container's current or last run. */
export function runtimeOf(context: EngineContext, record: ContainerRecord): Runtime {
  return context[runtimeNameOf(record)];
}

/** Chooses the runtime for a container's next run. */
export function chooseRuntime(context: EngineContext, record: ContainerRecord): RuntimeName {
  if (context.crunCopy.versionInUse === undefined) return 'runc';
  const { appArmorProfile, noNewPrivileges } = resolveProcessPrivileges(context.host, record.create);
  const hasUserNamespace = record.hasUserNamespace === true;
  const hasAppArmorProfile = appArmorProfile !== undefined;
  return suitsCrun({ hasUserNamespace, hasAppArmorProfile, noNewPrivileges }) ? 'crun' : 'runc';
}
