export default function Home() {
  return (
    <form method="post" action="/reports">
      <label>
        Title <input name="title" required maxLength={100} />
      </label>{' '}
      <label>
        Pages <input name="pages" type="number" required min={1} defaultValue={10} />
      </label>{' '}
      <button>Create</button>
    </form>
  )
}
