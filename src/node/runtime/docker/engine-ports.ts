import { isLoopbackAddress } from '../../../model/index.ts';
import { nodeError } from '../../errors.ts';

/** The engine starts up to two processes and writes three firewall rules for each port, one port at a time. */
export const MAX_ENGINE_PORTS = 250;
/** Docker 28 is the first version that drops the packets that a neighbor sends to a port on a loopback address. */
const PRIVATE_LOOPBACK_API_MINOR = 48;

/**
 * Checks the host-mode ports of a task without an overlay network, which the Docker Engine publishes instead of the node.
 *
 * @param apiMinor Returns the minor number of the engine's API version. It is called only if that matters.
 * @throws {RucheError} If the ports would stall the engine, or if the engine would not keep one of them private.
 */
export async function checkEnginePorts(
  ports: ReadonlyArray<{ readonly HostIp?: string }>,
  apiMinor: () => Promise<number>,
): Promise<void> {
  if (ports.length > MAX_ENGINE_PORTS)
    throw nodeError('engine-ports-too-many', { count: ports.length, limit: MAX_ENGINE_PORTS });
  const address = ports.flatMap(({ HostIp }) => HostIp ?? []).find((each) => isLoopbackAddress(each));
  if (address !== undefined && (await apiMinor()) < PRIVATE_LOOPBACK_API_MINOR)
    throw nodeError('engine-loopback-exposed', { address });
}
