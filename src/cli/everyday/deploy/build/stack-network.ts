/** The builds that join a network of their stack. Such a network exists only on the cluster, so they must run there. */
import { callApi, type DaemonAddress, responseError } from '../../../../client/index.ts';
import type { Stack, StackService } from '../../../../compose/index.ts';
import { COMMAND } from '../../../../model/index.ts';
import { printable } from '../../../shared/output.ts';
import { type Builder, CLUSTER } from './builder.ts';
import { deployBuildError } from './errors.ts';
import type { Target } from './targets.ts';

function joinsStackNetwork({ build }: Pick<StackService, 'build'>): boolean {
  return build?.isInStackNetwork === true;
}

/** Returns the value of `--builder` that the builds need, if any. */
export function requiredBuilder({ services }: Stack): string | undefined {
  return services.some(joinsStackNetwork) ? CLUSTER : undefined;
}

/** Throws if a build cannot reach the network of its stack. */
export async function checkStackNetworks(
  cluster: DaemonAddress,
  stack: Stack,
  builder: Builder,
  targets: readonly Target[],
): Promise<void> {
  for (const { key, build } of targets.filter(joinsStackNetwork)) {
    const invalid = (advice: string) => {
      const problem = `${build.location.file}:${build.location.line}: services.${key}.build.network: ${advice}`;
      return deployBuildError('deploy-build-invalid', { problems: [printable(problem)] });
    };
    if (!builder.isCluster) throw invalid('only the cluster has this network; remove --builder');
    if (builder.kind !== 'embedded')
      throw invalid(
        'a manager with --engine docker cannot build on this network; publish a port, and use "network: host"',
      );
    const response = await callApi(cluster, `/networks/${encodeURIComponent(build.network ?? '')}`);
    if (response.ok) continue;
    if (response.status !== 404) throw responseError(response);
    const dependencies = stack.services.find((service) => service.key === key)?.dependsOn ?? [];
    const names = dependencies.map(({ service }) => service).join(' ') || 'SERVICE';
    throw invalid(`this network does not exist yet; first deploy what the build needs: ${COMMAND.deploy} ${names}`);
  }
}
