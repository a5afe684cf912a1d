import { expect, test } from 'vitest';
import { sysctlFindings } from './sysctls.ts';

const links = ['eth0', 'eth1.5', 'ruche.demo', 'ruche._web1'];
const healthy: Readonly<Record<string, string>> = {
  'ipv4/ip_forward': '1',
  ...Object.fromEntries(links.map((link) => [`ipv4/conf/${link}/forwarding`, '1'])),
  'ipv4/conf/all/route_localnet': '0',
  'ipv4/conf/ruche.demo/route_localnet': '1',
  'ipv4/conf/ruche._web1/route_localnet': '0',
  'ipv6/conf/all/forwarding': '1',
  'netfilter/nf_conntrack_count': '1000',
  'netfilter/nf_conntrack_max': '65536',
};

function findingsWith(changes: Readonly<Record<string, string>>, ipv6Uplinks = ['ruche.demo']) {
  const read = (path: string) => changes[path] ?? healthy[path];
  return sysctlFindings({ read, links, externalLinks: ['eth0'], ipv6Uplinks });
}

test.each([
  ['ipv4/ip_forward', '0', 'missing', 'net.ipv4.ip_forward=1'],
  ['ipv4/conf/eth0/forwarding', '0', 'missing', 'net.ipv4.conf.eth0.forwarding=1'],
  ['ipv4/conf/eth1.5/forwarding', '0', 'note', 'net.ipv4.conf.eth1/5.forwarding=1'],
  ['ipv4/conf/ruche._web1/forwarding', '0', 'missing', 'net.ipv4.conf.ruche/_web1.forwarding=1'],
  ['ipv4/conf/ruche.demo/route_localnet', '0', 'missing', 'net.ipv4.conf.ruche/demo.route_localnet=1'],
  ['ipv6/conf/all/forwarding', '0', 'missing', 'net.ipv6.conf.all.forwarding=1'],
  ['netfilter/nf_conntrack_max', '1024', 'missing', 'net.netfilter.nf_conntrack_max=2048'],
])('names %s = %s', (path, value, state, assignment) => {
  expect(findingsWith({ [path]: value })).toMatchObject([{ state, fix: `sysctl -w ${assignment}` }]);
});

test('does not ask for IPv6 forwarding on a host without IPv6 networks', () => {
  expect(findingsWith({ 'ipv6/conf/all/forwarding': '0' }, [])).toMatchObject([{ state: 'ok' }]);
});
