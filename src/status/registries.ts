import type { RegistryLoginInfo } from '../contract/index.ts';
import type { ClusterProblem, Permissions, RegistryLogin } from '../model/index.ts';
import type { View } from '../store/index.ts';

export function describeLogin({ Spec, UpdatedAt, Internal: { Problem } }: RegistryLogin): RegistryLoginInfo {
  return { ...Spec, UpdatedAt, ...(Problem !== undefined && { Problem }) };
}

/** Every user sees that the cluster has a login, because it applies to their services. Only its secret stays hidden. */
export function registryLogins(view: View, permissions: Permissions | undefined): RegistryLoginInfo[] {
  return [...view.list('registryLogin')]
    .filter(({ Spec: { Stack } }) => Stack === undefined || (permissions?.views(Stack) ?? true))
    .map(describeLogin)
    .sort((a, b) => (a.Stack ?? '').localeCompare(b.Stack ?? '') || a.Registry.localeCompare(b.Registry));
}

/** Describes the logins whose credential helper fails, for `ruche status`. */
export function registryProblems(view: View, permissions?: Permissions): ClusterProblem[] {
  return registryLogins(view, permissions)
    .filter(({ Problem }) => Problem !== undefined)
    .map(({ Registry, Stack, Problem }) => ({
      Key: `registry/${Stack ?? ''}/${Registry}`,
      Message: `the leader cannot refresh the credentials for ${Registry}: ${Problem}`,
      ...(Stack && { Stack }),
    }));
}
