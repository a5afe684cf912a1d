import type { IconName } from '../components/icon.tsx';
import type { Cluster } from '../data/cluster.ts';
import { permissions } from '../data/session.ts';

interface Section {
  readonly href: string;
  readonly label: string;
  readonly icon: IconName;
  /** The key that opens the section after `g`. */
  readonly key: string;
  readonly group: 'Cluster' | 'Resources' | 'Access';
  readonly objects?: (cluster: Cluster) => readonly unknown[];
}

const sections: readonly Section[] = [
  { group: 'Cluster', href: '/', label: 'Overview', icon: 'overview', key: 'o' },
  { group: 'Cluster', href: '/map', label: 'Cluster map', icon: 'map', key: 'm' },
  { group: 'Cluster', href: '/stacks', label: 'Stacks', icon: 'stack', key: 'd', objects: (it) => it.stacks },
  { group: 'Cluster', href: '/services', label: 'Services', icon: 'services', key: 's', objects: (it) => it.services },
  { group: 'Cluster', href: '/nodes', label: 'Nodes', icon: 'nodes', key: 'n', objects: (it) => it.nodes },
  { group: 'Cluster', href: '/history', label: 'History', icon: 'history', key: 'h' },
  { group: 'Resources', href: '/ingress', label: 'Ingress', icon: 'ingress', key: 'i' },
  { group: 'Resources', href: '/networks', label: 'Networks', icon: 'network', key: 'w' },
  { group: 'Resources', href: '/secrets', label: 'Secrets', icon: 'secret', key: 'e' },
  { group: 'Resources', href: '/configs', label: 'Configs', icon: 'config', key: 'c' },
  { group: 'Resources', href: '/volumes', label: 'Volumes', icon: 'volume', key: 'v' },
  { group: 'Resources', href: '/images', label: 'Images', icon: 'image', key: 'r' },
  { group: 'Access', href: '/users', label: 'Users', icon: 'user', key: 'u' },
  { group: 'Access', href: '/tokens', label: 'Tokens', icon: 'token', key: 't' },
  { group: 'Access', href: '/audit', label: 'Audit log', icon: 'audit', key: 'a' },
  { group: 'Access', href: '/notifications', label: 'Notifications', icon: 'bell', key: 'b' },
];

export const visibleSections = () => sections.filter(({ group }) => group !== 'Access' || permissions().isAdmin);

export function sectionOf(path: string): Section | undefined {
  const first = path
    .split('/', 2)
    .join('/')
    .replace(/^\/tasks$/, '/services')
    .replace(/^\/deploy$/, '/stacks');
  return sections.find(({ href }) => href === first);
}
