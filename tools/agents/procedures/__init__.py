"""The procedures of the agent's manual, rehearsed on a busy cluster."""
