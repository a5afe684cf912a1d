import { engineError } from '../../errors.ts';
import type { EngineEndpoint, EngineSubnet, NetworkDriver } from './driver.ts';
import { NETWORK_OPTION } from './driver.ts';

/** What an engine asks of a driver of networks and their addresses: the bodies of libnetwork's remote protocol, as far as they are read. */
interface Question {
  readonly Pool?: string;
  readonly PoolID?: string;
  readonly Address?: string;
  readonly Options?: Readonly<Record<string, unknown>> | null;
  readonly EndpointID?: string;
  readonly SandboxKey?: string;
  readonly Interface?: { readonly Address?: string; readonly AddressIPv6?: string; readonly MacAddress?: string };
}

type Answer = Readonly<Record<string, unknown>>;

const GATEWAY = 'com.docker.network.gateway';

/** Kinds of routes: by way of somebody, or on the link itself. */
const ROUTE_VIA = 0;
const ROUTE_ON_LINK = 1;

/** Answers the engine's questions by a driver. Knows nothing that an engine could not tell it again. */
export class DriverProtocol {
  #served: NetworkDriver | undefined;
  /** The engine names addresses when it makes an endpoint, and no more when it connects it. */
  readonly #made = new Map<string, EngineEndpoint>();

  /** Until then it says what it is, which is all that an engine asks of each network when it starts. */
  serve(driver: NetworkDriver): void {
    this.#served = driver;
  }

  get #driver(): NetworkDriver {
    if (this.#served === undefined) throw engineError('network-driver-starting');
    return this.#served;
  }

  /** The answer to a question at `path`; rejects with what the engine shows to who asked it. */
  async answer(path: string, question: Question): Promise<Answer> {
    const { Address = '', EndpointID = '' } = question;
    switch (path) {
      case '/Plugin.Activate':
        return { Implements: ['NetworkDriver', 'IpamDriver'] };
      case '/NetworkDriver.GetCapabilities':
        return { Scope: 'local', ConnectivityScope: 'global' };
      case '/IpamDriver.GetDefaultAddressSpaces':
        return { LocalDefaultAddressSpace: 'ruche', GlobalDefaultAddressSpace: 'ruche' };
      case '/IpamDriver.RequestPool':
        return requestPool(question);
      case '/IpamDriver.RequestAddress':
        return { Address: await this.#takeAddress(question) };
      case '/IpamDriver.ReleaseAddress':
        await this.#driver.releaseAddress(subnetOf(question), Address);
        return {};
      case '/NetworkDriver.CreateEndpoint':
        return this.#createEndpoint(question);
      case '/NetworkDriver.DeleteEndpoint':
        this.#made.delete(EndpointID);
        await this.#driver.disconnect(EndpointID);
        return {};
      case '/NetworkDriver.Join':
        return this.#join(question);
      default:
        // What else there is needs nothing done: the networks themselves are the cluster's.
        return {};
    }
  }

  async #takeAddress(question: Question): Promise<string> {
    const { Address = '', Options } = question;
    const subnet = subnetOf(question);
    // Only shown: the nodes themselves have the cluster's networks' gateways.
    if (Options?.RequestAddressType === GATEWAY) return `${Address}/${subnet.subnet.split('/')[1]}`;
    return this.#driver.takeAddress(subnet, Address === '' ? undefined : Address);
  }

  #createEndpoint({ EndpointID: id = '', Interface = {} }: Question): Answer {
    const { Address = '', AddressIPv6 = '', MacAddress = '' } = Interface;
    const addresses = [Address, AddressIPv6].filter((address) => address !== '');
    const own = this.#driver.macAddress(addresses);
    if (MacAddress !== '' && MacAddress.toLowerCase() !== own) throw engineError('endpoint-mac-address', { own });
    this.#made.set(id, { id, addresses });
    return MacAddress === '' ? { Interface: { MacAddress: own } } : {};
  }

  async #join({ EndpointID = '', SandboxKey = '' }: Question): Promise<Answer> {
    const endpoint = this.#made.get(EndpointID);
    if (endpoint === undefined) throw engineError('endpoint-unknown', { id: EndpointID });
    const { device, gateway, routes } = await this.#driver.connect(endpoint, SandboxKey);
    return {
      InterfaceName: { SrcName: device, DstPrefix: 'eth' },
      ...(gateway !== undefined && { Gateway: gateway }),
      StaticRoutes: routes.map(({ to, via }) =>
        via === undefined
          ? { Destination: to, RouteType: ROUTE_ON_LINK }
          : { Destination: to, RouteType: ROUTE_VIA, NextHop: via },
      ),
      // Else the engine would add a bridge of its own as the way out.
      DisableGatewayService: true,
    };
  }
}

// PoolID: | network | space | subnet |   the engine keeps it, and names the pool by it from then on
function requestPool({ Pool = '', Options }: Question): Answer {
  const network = Options?.[NETWORK_OPTION];
  if (typeof network !== 'string' || Pool === '') throw engineError('engine-network-foreign');
  return { PoolID: `${network} ${Pool}`, Pool };
}

function subnetOf({ PoolID = '' }: Question): EngineSubnet {
  const [network = '', subnet = ''] = PoolID.split(' ');
  return { network, subnet };
}
