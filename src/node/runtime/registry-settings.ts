import { proxyFromEnvironment, type RegistrySettings } from '../../images/index.ts';
import { isListeningOn, readRoutes } from '../../os/index.ts';
import type { EngineContext } from '../context.ts';

/** Returns how this daemon connects to image registries. */
export function registrySettings(configuration: EngineContext['configuration']): RegistrySettings {
  return {
    insecureRegistries: configuration.insecureRegistries,
    mirrors: configuration.registryMirrors,
    allowedAddresses: configuration.registryAllowedAddresses,
    metadataAddresses: configuration.metadataAddresses,
    isDaemonPort: isListeningOn,
    readRoutes,
    certificateDirectories: ['/etc/ruche/certs.d', '/etc/docker/certs.d'],
    proxy: proxyFromEnvironment(process.env),
  };
}
