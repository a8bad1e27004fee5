import { UsageHistoryView } from '../parts/history.js'

/** The page that says what happened last night. */
export function HistoryPage() {
  return (
    <>
      <header>
        <h1>History</h1>
      </header>
      <UsageHistoryView scope={{}} />
    </>
  )
}
