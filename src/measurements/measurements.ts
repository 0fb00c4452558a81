/**
 * Joins the parts:
 *
 *   counts, relay ─► recorder ─► reading ─┬─► live figures
 *                                         ├─► recent readings ───────────┬─► answers/
 *                                         ├─► store ─► archive ─► file ──┘
 *                                         └─► routes/ ─► file
 *   guard, relay ─► access/ ─► file
 */
import { isoTime } from '../vocabulary/time/hlc.ts';
import { type AccessLedgerDeps, createAccessLedger } from './access/ledger.ts';
import { clientRatesOf, largestOf, ratesOf } from './answers/rates.ts';
import { ratesAt, seriesOf } from './answers/series.ts';
import { clientAccess, type Sources } from './answers/sources.ts';
import { speedOf } from './answers/speed.ts';
import { usageOf } from './answers/usage.ts';
import type { Measurements } from './contract.ts';
import { BYTES, count, emptyInterval, figuresOf, subjectOfSite } from './interval.ts';
import { createRecent } from './recent.ts';
import { createRecorder, type RecorderDeps } from './recorder.ts';
import { createLedger, type LedgerDeps } from './routes/ledger.ts';
import { createStore, type StoreDeps, type StoreOptions } from './store.ts';

export function createMeasurements(
  options: StoreOptions,
  deps: StoreDeps & LedgerDeps & AccessLedgerDeps & Omit<RecorderDeps, 'onReading' | 'keepsClients'>,
): Measurements & { start(): Promise<void>; read(): Promise<void>; stop(): Promise<void> } {
  const { clientDays } = options;
  const ledger = createLedger(deps);
  const access = createAccessLedger(deps, clientDays);
  const store = createStore(options, {
    ...deps,
    onSave(file, all, isIdle) {
      access.save(file, all);
      return ledger.save(file, all, isIdle);
    },
  });
  const recent = createRecent();
  const recorder = createRecorder({
    ...deps,
    keepsClients: clientDays > 0,
    onReading(until, reading, flows = []) {
      // Booking takes several turns of the event loop, so these are the flows of the previous reading.
      for (const [site, bytes] of ledger.takeBySite())
        count(figuresOf(reading.cells, subjectOfSite(site)), BYTES.out, bytes);
      recent.add(until, reading);
      store.add(until, reading);
      void access.readIfDue();
      return ledger.add(until, reading.ms, flows);
    },
  });
  const sources = (): Sources => ({
    store,
    recent,
    present: recorder.present() - store.overrunMs(),
    clientDays,
  });

  return {
    /** Starts in this tick. It and `read` resolve when their writes are done. */
    async start() {
      store.start();
      recorder.start();
      await store.settled();
    },
    read: () => recorder.read().then(store.settled),
    async stop() {
      await recorder.stop();
      await access.read();
      await store.stop();
    },
    fault: store.fault,
    throughput: () => recorder.latest()?.throughput ?? new Map(),
    clientsNow(most, isAllowed) {
      const reading = recorder.latest() ?? emptyInterval();
      const kept = clientAccess(clientDays, isAllowed);
      return {
        at: isoTime(recorder.present()),
        clients_kept: kept,
        services: largestOf(reading.cells.values()).map((cell) => ({
          ...ratesOf(cell, reading.ms),
          side: cell.subject.side,
        })),
        clients: kept === 'kept' ? clientRatesOf(reading, most) : [],
      };
    },
    recentClients: recent.clients,
    usage: (query) => usageOf(sources(), query),
    speed: (query) => speedOf(sources(), query),
    series: (id, period, farSite) => seriesOf(sources(), id, period, farSite),
    ratesAt: (time) => ratesAt(sources(), time),
    accessUses: () => access.uses(store.reading),
    accessLog: () => access.log(store.reading),
    routeUsage: (serviceId) => ledger.usageOf(serviceId, store.reading, recorder.present()),
  };
}
