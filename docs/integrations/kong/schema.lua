return {
  name = "stint",
  fields = {
    { config = { type = "record", fields = {
      { url = { type = "string", required = true } },
      { token = { type = "string", referenceable = true } },
      { fail_open = { type = "boolean", required = true, default = true } },
    } } },
  },
}
