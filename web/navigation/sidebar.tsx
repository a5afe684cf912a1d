import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { Link, useLocation } from 'wouter';
import { Dialog } from '../components/action.tsx';
import { Badge, Failure } from '../components/basics.tsx';
import { Icon } from '../components/icon.tsx';
import { isLab } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { number } from '../data/format.ts';
import { logOut } from '../data/session.ts';
import { switchTheme } from '../data/theme.ts';
import type { UserInfo } from '../data/types.ts';
import { Palette } from './palette.tsx';
import { sectionOf, visibleSections } from './sections.ts';
import { type Overlay, PALETTE_KEYS, Shortcuts, useShortcuts } from './shortcuts.tsx';

/** On a phone, the sidebar becomes a bar at the top with a menu. */
export function Sidebar({ user, isStale }: { user: UserInfo; isStale: boolean }) {
  const cluster = useCluster();
  const [path] = useLocation();
  const [overlay, setOverlay] = useState<Overlay | 'menu'>();
  const close = () => setOverlay(undefined);
  const logout = useMutation({ mutationFn: logOut });
  useShortcuts(setOverlay);
  return (
    <aside>
      <button type="button" className="skip" onClick={() => document.querySelector('main')?.focus()}>
        Skip to the content
      </button>
      <div className="brand">Ruche{isLab && <span className="tag">lab</span>}</div>
      <button type="button" className="search" title="Search" onClick={() => setOverlay('palette')}>
        <Icon name="search" />
        <span>Search</span>
        <kbd>{PALETTE_KEYS}</kbd>
      </button>
      <button
        type="button"
        className="menu-button"
        aria-label="Menu"
        aria-expanded={overlay === 'menu'}
        onClick={() => setOverlay(overlay ? undefined : 'menu')}
      >
        <Icon name={overlay === 'menu' ? 'bad' : 'menu'} />
      </button>
      <div className="menu">
        <nav aria-label="Main">
          {[...Map.groupBy(visibleSections(), ({ group }) => group)].map(([group, sections]) => (
            <div key={group}>
              <small>{group}</small>
              {sections.map(({ href, icon, label, objects }) => (
                <Link key={href} href={href} aria-current={sectionOf(path)?.href === href && 'page'} onClick={close}>
                  <Icon name={icon} />
                  {label}
                  {cluster.isLoaded && objects && <small>{number(objects(cluster).length)}</small>}
                </Link>
              ))}
            </div>
          ))}
        </nav>
        <Failure error={logout.error} />
        <div>{cluster.isLoaded && <Badge tone={isStale ? 'warn' : 'good'} label={isStale ? 'Stale' : 'Live'} />}</div>
        <div className="account">
          <Link href="/account" title="Your account" aria-current={path === '/account' && 'page'} onClick={close}>
            <strong>{user.Name}</strong>
            <small>Your account</small>
          </Link>
          <button type="button" className="quiet" title="Switch theme" aria-label="Switch theme" onClick={switchTheme}>
            <Icon name="theme" />
          </button>
          <button type="button" className="quiet" title="Log out" aria-label="Log out" onClick={() => logout.mutate()}>
            <Icon name="logout" />
          </button>
        </div>
      </div>
      {overlay === 'palette' && (
        <Dialog title="Command palette" kind="palette" onClose={close}>
          <Palette />
        </Dialog>
      )}
      {overlay === 'shortcuts' && (
        <Dialog title="Keyboard shortcuts" onClose={close}>
          <Shortcuts />
        </Dialog>
      )}
    </aside>
  );
}
